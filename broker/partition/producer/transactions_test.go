package producer

import (
	"testing"

	"github.com/pawlbroker/pawl/storage/record"
)

// twoTransactions has an aborted transaction at offsets [0,2) and a committed one at [2,4).
func twoTransactions() *State {
	s := &State{}
	for offset := range record.Offset(4) {
		s.Add(Batch{ID: 1, Base: offset, Next: offset + 1, Transactional: true, IsMarker: offset%2 == 1, Marker: record.Marker{Commit: offset == 3}}, 0)
	}
	s.SetHighWatermark(2)
	return s
}

func TestTruncatingAMarkerReopensItsTransaction(t *testing.T) {
	s, err := RestoreParts(twoTransactions().Snapshot(), nil, 0)
	if first, _, _ := s.FirstUnstable(); err != nil || first != 2 || s.Status(1).Open || len(s.Aborted().Entries) != 1 {
		t.Fatalf("restored %+v with first unstable offset %d: %v", s.Status(1), first, err)
	}
	s.Truncate(3)
	s.SetHighWatermark(3)
	if got := s.Status(1); !got.Open || got.First != 2 || got.LastMarker != 1 || s.CanTruncate(1) {
		t.Errorf("after the truncation: %+v, exact below the high watermark: %t", got, s.CanTruncate(1))
	}
}
