package testcluster

import (
	"testing"

	"github.com/pawlbroker/pawl/internal/sys/ports"
)

// FreeAddress reserves a loopback address until the test ends, so that a node can restart on it.
func FreeAddress(t testing.TB) string { return ports.Address(ports.ForTest(t)) }
