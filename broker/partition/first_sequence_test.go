package partition

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/storage/record"
)

// A restart loses the names of deleted topics.
func TestOldProducerContinuesInEmptyPartitionAfterRestart(t *testing.T) {
	s := newSingle(t)
	s.nextID = 100
	s.assign(s.start())
	s.produce("k", idempotent(100, 3))
	s.produce("k", idempotent(99, 3))
	s.expect(producer.ErrOutOfOrder, nil)
}

func TestBatchDoesNotOvertakeOneSentBeforeThePartitionExisted(t *testing.T) {
	for _, retried := range []record.Sequence{3, 2} { // 2 was in flight when the old topic was deleted
		s := newSingle(t)
		s.nextID = 100
		s.start()
		s.produce("k", idempotent(7, 3))
		s.assign(nil)
		s.produce("k", idempotent(7, 4))
		s.produce("k", idempotent(7, retried))
		s.expect(metadata.ErrUnknownTopic, producer.ErrOutOfOrder, nil)
	}
}

// The rejected batch was written on another broker, and expired before the reassignment.
func TestEarlyBatchDoesNotBlockAfterRecordsWereDeleted(t *testing.T) {
	s := newSingle(t, "retention.ms=1000")
	s.start()
	s.produce("k", idempotent(7, 3))
	s.assign(nil)
	s.produce("k", record.Options{})
	s.wait(2000)
	s.produce("k", idempotent(7, 4))
	s.expect(metadata.ErrUnknownTopic, nil, nil)
}
