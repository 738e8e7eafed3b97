package replication

import (
	"testing"

	"github.com/pawlbroker/pawl/storage/record"
)

func TestRecoveredLogIsToldFromItsSuccessor(t *testing.T) {
	part := func(base, next record.Offset) batchEntry { return batchEntry{base: base, id: batchID{next: next}} }
	g := logModel{entries: []batchEntry{part(0, 5)}, inFlight: []batchEntry{part(5, 8), part(8, 9), part(0, 4)}} // the last belongs to the successor
	for _, tc := range []struct {
		start, end record.Offset
		lives      bool
	}{
		{0, 5, true}, {0, 8, true}, {3, 9, true}, {5, 5, true}, // unchanged, extended, or with a raised start
		{0, 4, false}, {0, 0, false}, {0, 7, false}, {5, 8, false}, {9, 12, false},
	} {
		if got := g.matchesRecovered(tc.start, tc.end); got != tc.lives {
			t.Errorf("found from %d to %d: %t", tc.start, tc.end, got)
		}
	}
}

func TestPowerLossDropsOnlyUnsyncedTail(t *testing.T) {
	part := func(base, next record.Offset, loose bool) batchEntry {
		return batchEntry{base: base, id: batchID{next: next}, unsynced: loose}
	}
	for _, tc := range []struct {
		end     record.Offset
		shorter bool
	}{{0, false}, {2, false}, {5, true}, {6, false}, {8, true}, {9, false}} {
		g := logModel{entries: []batchEntry{part(0, 2, true), part(2, 5, false), part(5, 8, true), part(8, 9, true)}}
		if got := g.dropUnsynced(tc.end); got != tc.shorter || got && g.end() != tc.end {
			t.Errorf("found to %d: %t, ends at %d", tc.end, got, g.end())
		}
	}
}

func TestOnlyAppendsInFlightKeepADeletedLogCompacted(t *testing.T) {
	for inFlight := range 2 {
		replica := replicaState{log: logModel{compacted: true, inFlight: make([]batchEntry, inFlight)}}
		if replica.applyDeletion(); replica.log.compacted != (inFlight > 0) {
			t.Errorf("with %d appends in flight, compacted is %t", inFlight, replica.log.compacted)
		}
	}
}
