package partition

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// newTable returns a compacted log with a=1, a=2 and b=1.
func newTable(t *testing.T, settings ...string) *single {
	s := newSingle(t, append(settings, "cleanup.policy=compact", "delete.retention.ms=1000", "min.cleanable.dirty.ratio=0")...)
	for _, key := range []string{"a", "a", "b"} {
		s.produce(key, record.Options{})
	}
	return s
}

func (s *single) deleteKey(key string, o record.Options) {
	s.produceBatch(record.NewBuilder().Append(s.at.Wall, []byte(key), nil).Build(o))
	s.verify(nil)
	s.out.Replies = nil
}

// idle lets eight days pass, after which even the state of a transactional producer has expired.
func (s *single) idle() {
	for range 8 {
		s.wait(3_600_000 * 24)
	}
}

func (s *single) expectReadable(want ...record.Offset) {
	s.t.Helper()
	if got := s.readCommitted(0, 1<<20); !slices.Equal(got, want) {
		s.t.Fatalf("a consumer reads the offsets %v, want %v", got, want)
	}
}

func TestIdleCompactedLogKeepsItsLastTombstone(t *testing.T) {
	for _, setting := range []string{"segment.ms=5000", "max.compaction.lag.ms=5000"} {
		s := newTable(t, setting)
		s.deleteKey("b", record.Options{})
		s.wait(5100)
		s.expectReadable(1, 3) // the deleted value has gone on time
		s.idle()
		s.assign(s.start())
		s.idle()
		s.expectReadable(1, 3)
		if passes := s.table.Stats.Compactions; passes > 0 {
			t.Errorf("%s: the tombstone has caused %d more passes", setting, passes)
		}

		s.deleteKey("c", record.Options{})
		s.idle()
		s.expectReadable(1, 4)
	}
}

func TestIdleCompactedLogKeepsItsLastMarker(t *testing.T) {
	for _, c := range []struct {
		name        string
		commit      bool
		delayMillis int64
		want        []record.Offset
	}{
		{"commit", true, 0, []record.Offset{1, 3}},
		{"commit in the next segment", true, 6000, []record.Offset{1, 3}},
		{"abort", false, 0, []record.Offset{1, 2}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newTable(t, "segment.ms=5000")
			s.deleteKey("b", transactional(0, 0))
			s.wait(c.delayMillis)
			s.must(s.mark(0, 0, record.Marker{Commit: c.commit}))
			s.assign(s.start())
			s.held = true // the producer expires before the first pass
			s.idle()
			s.held = false
			s.idle()
			s.expectReadable(c.want...)
			s.must(s.partition().View.Batches(4, func(last storage.BatchInfo) bool {
				if !last.IsMarker {
					t.Errorf("the log ends with %+v, want a marker", last)
				}
				return false
			}))
		})
	}
}

func TestUncommittedRecordDoesNotExpireTheLastTombstone(t *testing.T) {
	s := newTable(t, "segment.ms=5000")
	s.deleteKey("b", record.Options{})
	withSilentFollower := []metadata.NodeID{1, 2}
	s.table.Assign(Assignment{Topic: s.topic, Partition: &metadata.Partition{
		Topic: s.topic.ID, Replicas: withSilentFollower, ISR: withSilentFollower, Leader: 1, Epoch: 1,
	}}, nil, s.at, &s.out)
	s.at.Wall += 5100 // the next record begins a segment before any pass has run
	s.produce("c", record.Options{})
	s.idle()
	s.out.Replies = nil
	s.expectReadable(1, 3)
}
