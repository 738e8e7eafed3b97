package txn

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/linearizability"
	"github.com/pawlbroker/pawl/linearizability/anomaly"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/actor"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestHistoryWithMarkers(t *testing.T) {
	p := history.Partition{Topic: "t"}
	abort := record.NewMarker(1, 0, record.Marker{}, 0)
	commit := record.NewMarker(1, 0, record.Marker{Commit: true}, 0)
	for _, test := range []struct {
		name   string
		marker record.Batch      // at offset 0 of the final log
		ends   [3]history.Offset // listed twice before the batch is sent, and once after its acknowledgement
		want   anomaly.Kind
	}{
		{"legal", abort, [3]history.Offset{0, 1, 2}, ""},
		{"the marker disappears", abort, [3]history.Offset{1, 0, 2}, anomaly.StaleRead},
		{"the batch is missing", abort, [3]history.Offset{1, 1, 1}, anomaly.StaleRead},
		{"the batch is early", abort, [3]history.Offset{1, 2, 2}, anomaly.FutureRead},
		{"the outcome changes", commit, [3]history.Offset{0, 1, 2}, anomaly.Unwritten},
	} {
		h := &History{History: &history.History{}, Topic: p.Topic, Now: func() clock.Instant { return 3 }}
		_, acknowledged := h.Appending(p, 1)
		acknowledged(1)
		h.Replicated(p, abort)
		for i, at := range []history.Time{1, 2, 4} {
			h.Add(history.Operation{Kind: history.ListEnd, Partition: p, Call: at, Return: at, End: test.ends[i]})
		}
		records := []history.Record{{Value: actor.MarkerValue(test.marker)}, {Offset: 1, Value: h.Operations[0].Values[0]}}
		h.Final = []history.Log{{Partition: p, End: 2, Records: records}}
		verdict := linearizability.Check(h.History, linearizability.DefaultOptions())
		var got anomaly.Kind
		if len(verdict.Findings) > 0 {
			got = verdict.Findings[0].Kind
		}
		if got != test.want || len(verdict.Disagreements)+len(verdict.Unjudged) > 0 {
			t.Errorf("%s: got %v, want %q from both checkers", test.name, verdict, test.want)
		}
	}
}
