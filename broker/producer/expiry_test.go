package producer

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

func TestExpirySpansRestarts(t *testing.T) {
	var s State
	s.Add(Batch{ID: 1, Base: 0, Next: 1}, 0)
	s.Add(Batch{ID: 2, Base: 1, Next: 2}, 0)
	s.StampLastWrites(clock.Instant(time.Second), 5000) // both wrote at 4000
	s, err := Restore(s.Snapshot(), 0)
	if err != nil {
		t.Fatal(err)
	}
	s.Add(Batch{ID: 2, First: 1, Last: 1, Base: 2, Next: 3}, 0)
	if s.ExpireRestored(14_000, 10*time.Second); s.Len() != 2 {
		t.Errorf("expired early: %v remain", s.Active())
	}
	if s.ExpireRestored(14_001, 10*time.Second); s.Len() != 1 || s.Active()[0].ID != 2 {
		t.Errorf("%v remain, want producer 2", s.Active())
	}
}
