package replication

import (
	"testing"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage"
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
		c := New(1)
		c.logIDs[p] = id
		c.partitionModel(id).eras[0].committed = []batchEntry{newBatchEntry(at(15, "a"))}
		c.Changed = []string{"logs/" + tc.changed.String() + ".00000000000000000000.0.log"}
		if accepted := c.Served(p, tc.b); accepted != tc.accepted || (c.First() != nil) != tc.violation {
			t.Errorf("%s: taken %t, %+v", tc.what, accepted, c.First())
		}
	}
}
