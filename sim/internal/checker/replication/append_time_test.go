package replication

import (
	"testing"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestOnlyAnIdempotentBatchMayBeAcknowledgedWithoutItsAppendTime(t *testing.T) {
	const storedTime = 100
	idempotent := &record.Producer{ID: 1}
	for name, test := range map[string]struct {
		producer  *record.Producer
		value     string
		ackedTime record.Timestamp
		violates  bool
	}{
		"plain with its time":          {nil, "b", storedTime, false},
		"plain without a time":         {nil, "b", record.NoTimestamp, true},
		"idempotent without a time":    {idempotent, "b", record.NoTimestamp, false},
		"idempotent with another time": {idempotent, "b", storedTime + 1, true},
		"idempotent with other data":   {idempotent, "c", record.NoTimestamp, true},
	} {
		build := func(value string, appendTime record.Timestamp) record.Batch {
			b := record.NewBuilder().Append(7, nil, []byte(value)).Build(record.Options{Producer: test.producer})
			b.Assign(1, 0)
			if appendTime != record.NoTimestamp {
				b.SetLogAppendTime(appendTime)
			}
			return b
		}
		p := history.Partition{Topic: "log"}
		f := newFixture(storage.LogID{}, p)
		f.write(0, build("b", storedTime))
		f.leader.last.highWatermark = 2
		f.advanceCommitted(f.leader)
		f.Acked(p, 1, build(test.value, test.ackedTime))
		if v := f.First(); (v != nil) != test.violates || v != nil && v.Check != "one batch per offset" {
			t.Errorf("%s: got %v", name, v)
		}
	}
}
