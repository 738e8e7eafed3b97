package sim_test

import (
	"runtime/debug"
	"testing"
)

// A run allocates much and retains little, so the default would collect constantly.
func TestMain(m *testing.M) {
	debug.SetGCPercent(1000)
	debug.SetMemoryLimit(512 << 20)
	m.Run()
}
