package producer

import (
	"maps"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/record"
)

// Expire forgets the producers that have not written since before, except those
// with an open transaction.
func (s *State) Expire(before clock.Instant) {
	maps.DeleteFunc(s.producers, func(id record.ProducerID, e *producerEntry) bool {
		return e.lastActive < before && s.openTransaction(id) == nil
	})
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
		if e.restored && int64(wall-e.lastWrite) > idle.Milliseconds() && s.openTransaction(id) == nil {
			delete(s.producers, id)
		}
	}
}
