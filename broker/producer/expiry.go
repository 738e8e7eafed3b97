package producer

import (
	"maps"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Expire forgets the producers that have not written since before, except those
// with an open transaction.
func (s *State) Expire(before clock.Instant) {
	for id, e := range s.producers { //pawl:unordered each by itself
		if e.lastActive < before {
			s.expire(id, e)
		}
	}
	maps.DeleteFunc(s.rejected, func(_ record.ProducerID, r rejectedBatch) bool { return r.rejectedAt < before })
}

// StampLastWrites stores the wall time of each producer's last write, so that snapshots carry it. now and wall are the
// same moment on the monotonic and the wall clock. It reports whether any time was added.
func (s *State) StampLastWrites(now clock.Instant, wall record.Timestamp) (changed bool) {
	for _, e := range s.producers { //pawl:unordered each by itself
		if e.lastWrite == 0 {
			idleMillis := now.Sub(e.lastActive).Milliseconds()
			e.lastWrite = wall - record.Timestamp(idleMillis)
			changed = true
		}
	}
	return changed
}

// ExpireRestored forgets the producers whose last write, according to the snapshot
// that they were restored from, is more than idle before wall. Producers that
// wrote since are left to Expire, which needs no wall clock.
func (s *State) ExpireRestored(wall record.Timestamp, idle time.Duration) {
	for id, e := range s.producers { //pawl:unordered each by itself
		if e.restored && int64(wall-e.lastWrite) > idle.Milliseconds() {
			s.expire(id, e)
		}
	}
}

// expire forgets a producer, unless it has an open transaction.
func (s *State) expire(id record.ProducerID, e *producerEntry) {
	if s.openTransaction(id) == nil {
		s.expiredBelow = max(s.expiredBelow, e.lastBatch().nextOffset, e.lastMarker().offset+1)
		delete(s.producers, id)
	}
}

// ExpiredBelow returns the end of the last write of the newest producer that has expired since the state was created or
// restored. Offsets rise with time, so everything below it was written longer ago than producers are remembered. Unlike
// the records' timestamps, which clients choose, that is evidence of their age.
func (s *State) ExpiredBelow() record.Offset { return s.expiredBelow }

// AddCopied is Add for a batch from a leader with the given ExpiredBelow. An older batch still counts towards its
// transaction, but does not make its producer active again.
func (s *State) AddCopied(b Batch, expiredBelow record.Offset, now clock.Instant) {
	s.Add(b, now)
	if b.ID != record.NoProducer && b.Next <= expiredBelow {
		assert.Reached("producer: follower copies a batch that is older than the expiry")
		s.expire(b.ID, s.producers[b.ID])
	}
}
