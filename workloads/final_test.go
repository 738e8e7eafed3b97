package workloads

import (
	"testing"

	"github.com/pawlbroker/pawl/linearizability/history"
)

func TestFinalReadFollowsTheEndAndFinishes(t *testing.T) {
	const listedEnd, maxReads = 3, 1000
	for name, c := range map[string]struct{ growth, limit, want history.Offset }{
		"late markers":       {growth: 1, limit: listedEnd + 2, want: listedEnd + 2},
		"active producer":    {growth: 2, limit: 1 << 40, want: listedEnd + 2*maxEndMoves},
		"end that goes back": {limit: listedEnd - 1, want: listedEnd},
	} {
		f := NewFinalRead([]history.Partition{{Topic: "t"}}, 1)
		end := history.Offset(listedEnd)
		for i := 0; i < maxReads && !f.Finished(); i++ {
			op, _ := f.Next(0)
			result := Result{Outcome: history.OK}
			if read, ok := op.(Read); ok {
				end = min(end+c.growth, c.limit)
				result.Records, result.Next = []history.Record{{Offset: read.From}, {Offset: read.From + 1}}, read.From+2
			}
			result.End = end
			f.Done(0, op, result)
		}
		if log := f.Logs()[0]; !f.Finished() || log.End != c.want || len(log.Records) != int(c.want) {
			t.Errorf("%s: %v, with %d records below %d, want %d", name, f, len(log.Records), log.End, c.want)
		}
	}
}

func TestFinalReadReachesItsBarrierDespiteAStaleEnd(t *testing.T) {
	f := NewFinalRead([]history.Partition{{Topic: "t"}}, 1)
	f.Barrier = true
	results := []Result{
		{Outcome: history.Unknown}, {Base: 1}, // two attempts at the barrier
		{Start: 0}, {End: 0},
		{End: 1, Next: 1, Records: []history.Record{{Offset: 0}}},
		{End: 1, Next: 3, Records: []history.Record{{Offset: 1}, {Offset: 2}}},
	}
	for i, result := range results {
		op, ok := f.Next(0)
		if _, isAppend := op.(Append); !ok || isAppend != (i < 2) {
			t.Fatalf("operation %d is %v", i, op)
		}
		f.Done(0, op, result)
	}
	if log := f.Logs()[0]; !f.Finished() || log.End != 3 || len(log.Records) != 3 {
		t.Errorf("%v: %+v, want 3 records", f, log)
	}
}
