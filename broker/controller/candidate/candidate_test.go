package candidate

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// TestGeneratedBestLogHasEveryCommittedRecord ranks intact candidates together with one that has any
// part of the history. Each may also have an uncommitted tail from the epoch of its last record.
func TestGeneratedBestLogHasEveryCommittedRecord(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var epochs []record.LeaderEpoch // of each committed record
		for epoch, records := range rapid.SliceOfN(rapid.IntRange(0, 3), 1, 5).Draw(t, "records by epoch") {
			for range records {
				epochs = append(epochs, record.LeaderEpoch(epoch))
			}
		}
		committed := record.Offset(len(epochs))
		prefix := func(end record.Offset) Log {
			l := Log{End: end, Start: record.Offset(rapid.Int64Range(0, int64(end)).Draw(t, "start")), LastEpoch: record.NoEpoch}
			if l.Start < end {
				l.LastEpoch = epochs[end-1]
			}
			return l
		}
		all := make([]Candidate, rapid.IntRange(2, 3).Draw(t, "candidates"))
		damaged := rapid.IntRange(0, len(all)-1).Draw(t, "damaged")
		for i := range all {
			all[i] = Candidate{metadata.NodeID(i), prefix(committed)}
			if all[i].Start < committed {
				all[i].End += record.Offset(rapid.IntRange(0, 2).Draw(t, "tail"))
			}
		}
		end := record.Offset(rapid.Int64Range(0, int64(committed)).Draw(t, "end"))
		all[damaged].Log = prefix(end)
		// A former leader's tail, which the next epoch has replaced.
		if l := &all[damaged].Log; l.Start < end && end < committed && epochs[end] > epochs[end-1] && all[(damaged+1)%len(all)].Start < committed && len(all) == 2 {
			l.End += record.Offset(rapid.IntRange(0, 20).Draw(t, "stale tail"))
		}
		for _, c := range rankCandidates(&metadata.Partition{}, all).Best {
			if int(c.Node) == damaged && end < committed {
				t.Fatalf("elected %+v of %+v, which lacks offsets [%d, %d)", c, all, end, committed)
			}
		}
	})
}

// TestCommittedRecordsOutrankALaterEpoch is figure 8 of the Raft paper with a restored replica.
func TestCommittedRecordsOutrankALaterEpoch(t *testing.T) {
	all := []Candidate{
		{1, Log{LastEpoch: 2, LastEpochStart: 10, HighWatermark: 10, End: 15}},
		{2, Log{LastEpoch: 1, HighWatermark: 12, End: 12}},
	}
	for unclean, want := range []metadata.NodeID{2, 2, 1} { // epoch 2 may have given up offsets 10 and 11
		if best := rankCandidates(&metadata.Partition{UncleanEpoch: record.LeaderEpoch(unclean)}, all).Best; len(best) != 1 || best[0].Node != want {
			t.Errorf("unclean epoch %d: elected %+v, want node %d", unclean, best, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(Encode([]Log{{LeaderEpoch: 3, LastEpoch: record.NoEpoch, Start: 1, HighWatermark: 2, End: 3, LeaderlessFor: 4}}))
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, b []byte) {
		if logs, ok := Decode(b); ok && !bytes.Equal(Encode(logs), b) {
			t.Fatalf("%x decodes to %+v, which encodes differently", b, logs)
		}
	})
}
