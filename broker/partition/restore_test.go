package partition

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// restoreGap appends two offsets without records, as a restore or a link does for a compacted topic.
func (s *single) restoreGap() {
	p := s.partition()
	gap := record.Gap(p.Replica.LogEnd(), p.Replica.LogEnd()+2, 0)
	p.Topic.Config.Restoring = true
	s.out.Replies = nil
	s.table.Produce(wire.Caller{}, &wire.Request{
		Body: &kmsg.ProduceRequest{Version: 11, Acks: -1, TimeoutMillis: 1000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: make([]kmsg.ProduceRequestTopicPartition, 1)}}},
		Produce: []wire.ProduceEntry{{Batch: gap, Restored: []record.Batch{gap}}},
	}, s.at, &s.out)
	s.run()
	s.expect(nil)
	p.Topic.Config.Restoring = false
}

// A backup that is told too low a reach misses that a record after its cut has replaced one before it, and loses that key.
func TestReachForBackupsOmitsOnlyRestoredGaps(t *testing.T) {
	for name, c := range map[string]struct {
		arrange func(*single) // on a log with the offsets 0 to 2
		want    record.Offset
	}{
		"a gap":               {func(s *single) { s.restoreGap() }, 1},
		"a pass before a gap": {func(s *single) { s.idle(); s.restoreGap() }, 3},
		"a pass after a gap":  {func(s *single) { s.restoreGap(); s.idle() }, 5},
		"a repair after a gap": {func(s *single) {
			s.restoreGap()
			s.partition().Cold.Repairing = true
			s.table.repairer.Forget(s.partition())
		}, 5},
	} {
		s := newTable(t, "segment.ms=5000")
		c.arrange(s)
		if got := reachWithoutGaps(s.partition()); got != c.want {
			t.Errorf("%s: the reach is %d, want %d", name, got, c.want)
		}
	}
}
