package replication

import (
	"testing"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestWrongBaseOffsetIsExcusedOnlyByCorruption(t *testing.T) {
	id, other := storage.LogID{Topic: [16]byte{1}}, storage.LogID{Topic: [16]byte{2}}
	p := history.Partition{Topic: "log"}
	at := func(base record.Offset, value string) record.Batch {
		b := record.NewBuilder().Append(7, nil, []byte(value)).Append(8, nil, []byte(value)).Build(record.Options{})
		b.Assign(base, 0)
		return b
	}
	for _, tc := range []struct {
		what      string
		changed   storage.LogID
		b         record.Batch
		accepted  bool
		violation bool
	}{
		{"where it was written", id, at(15, "a"), true, false},
		{"moved by its disk", id, at(14, "a"), false, false},
		{"moved, and another log has changed", other, at(14, "a"), true, true},
		{"another batch", id, at(14, "b"), true, true},
	} {
		c := NewWithFlags(1)
		c.logIDs[p] = id
		c.partitionModel(id).eras[0].committed = []batchEntry{newBatchEntry(at(15, "a"))}
		c.Changed = []string{"logs/" + tc.changed.String() + ".00000000000000000000.0.log"}
		if accepted := c.Served(p, tc.b); accepted != tc.accepted || (c.First() != nil) != tc.violation {
			t.Errorf("%s: taken %t, %+v", tc.what, accepted, c.First())
		}
	}
}

func TestRestoredLogIsDiscardedOnlyWithUncommittedGaps(t *testing.T) {
	committed := batchEntry{id: batchID{next: 10}, chain: 1}
	tail := batchEntry{base: 10, id: batchID{next: 20}, chain: 2}
	for name, tc := range map[string]struct {
		entries   []batchEntry
		reach     record.Offset
		violation bool
	}{
		"uncommitted gaps":    {[]batchEntry{committed, tail}, 20, false},
		"committed gaps":      {[]batchEntry{committed, tail}, 10, true},
		"not restored":        {[]batchEntry{committed, tail}, 0, true},
		"nothing to truncate": {[]batchEntry{committed}, 20, true},
	} {
		c := New(1)
		id := storage.LogID{Topic: [16]byte{1}}
		model := c.partitionModel(id)
		model.restoredReach = tc.reach
		model.eras[0].committed, model.eras[0].highWatermark = []batchEntry{committed}, 10
		model.eras[0].recordHighWatermark(0)
		replica := c.nodes[0].replica(id)
		replica.log.entries, replica.highWatermark = tc.entries, 10
		c.applyReset(c.nodes[0], job.Reset{Log: id}, 1)
		if (c.First() != nil) != tc.violation {
			t.Errorf("%s: got violation %+v", name, c.First())
		}
	}
}
