package producer

import (
	"maps"
	"math"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Expire forgets the producers that have not written since before, except those
// with an open transaction.
func (s *State) Expire(before clock.Instant) {
	s.ExpireFrom(math.MinInt64, before, math.MinInt64, func() bool { return true })
}

// ExpireFrom does a part of Expire, and also forgets the producers whose last write was before restoredBefore according
// to their snapshot. It visits the producers from an id on, and calls more after each. It returns where to continue,
// unless it is done.
func (s *State) ExpireFrom(
	first record.ProducerID, before clock.Instant, restoredBefore record.Timestamp, more func() bool,
) (next record.ProducerID, done bool) {
	type idleProducer struct {
		id  record.ProducerID
		end record.Offset
	}
	var expired []idleProducer
	done = true
	proceed := true
	for id, e := range s.producers.from(first) {
		if !proceed {
			next, done = id, false
			break
		}
		if e.lastActive < before || e.restoredWrite != 0 && e.restoredWrite < restoredBefore {
			expired = append(expired, idleProducer{id, e.end()})
		}
		proceed = more()
	}
	for _, x := range expired {
		s.expire(x.id, x.end)
	}
	if done {
		maps.DeleteFunc(s.rejected, func(_ record.ProducerID, r rejectedBatch) bool { return r.rejectedAt < before })
	}
	return next, done
}

// StampLastWrites stores the wall time of each producer's last write, so that snapshots carry it. now and wall are the
// same moment on the monotonic and the wall clock. It reports whether any time was added.
func (s *State) StampLastWrites(now clock.Instant, wall record.Timestamp) (changed bool) {
	ps := s.producers
	if ps.len() == 0 || !ps.unstamped {
		return false
	}
	ps.stampedAt, ps.stampedWall, ps.unstamped = now, wall, false
	return true
}

// expire forgets a producer whose last write ends at end, unless it has an open transaction.
func (s *State) expire(id record.ProducerID, end record.Offset) {
	if s.openTransaction(id) == nil {
		s.producers.expiredBelow = max(s.producers.expiredBelow, end)
		s.producers.remove(id)
	}
}

// ExpiredBelow returns the end of the last write of the newest producer that has expired since the state was created or
// restored. Offsets rise with time, so everything below it was written longer ago than producers are remembered. Unlike
// the records' timestamps, which clients choose, that is evidence of their age.
func (s *State) ExpiredBelow() record.Offset {
	if s.producers == nil {
		return 0
	}
	return s.producers.expiredBelow
}

// AddCopied is Add for a batch from a leader with the given ExpiredBelow. An older batch still counts towards its
// transaction, but does not make its producer active again.
func (s *State) AddCopied(b Batch, expiredBelow record.Offset, now clock.Instant) {
	s.Add(b, now)
	if b.ID != record.NoProducer && b.Next <= expiredBelow {
		assert.Reached("producer: follower copies a batch that is older than the expiry")
		s.expire(b.ID, s.producers.get(b.ID).end())
	}
}
