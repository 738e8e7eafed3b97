package replication_test

import (
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/checker/replication"
)

func TestClassOmitsDetails(t *testing.T) {
	for _, c := range [][3]string{
		{"linearizable", "stale-read log-0 group g: fetched offset 7", "linearizable: stale-read group g"},
		{"operations complete", "log-1 is not read; node 2 is down", "operations complete: is not read"},
		{"assertion", "replica: on disk before it was written", "assertion: replica: on disk before it was written"},
	} {
		if got := (&replication.Violation{Check: c[0], Text: c[1]}).Class(); got != c[2] {
			t.Errorf("%q of %q, want %q", got, c[:2], c[2])
		}
	}
}
