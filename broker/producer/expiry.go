package producer

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/record"
)

// Date converts the times of the producers' last writes to wall time, given that
// now is wall, so that snapshots carry them. It reports whether any was new.
func (s *State) Date(now clock.Instant, wall record.Timestamp) (changed bool) {
	for _, e := range s.producers { //pawl:unordered each by itself
		if e.lastWrite == 0 {
			e.lastWrite, changed = wall-record.Timestamp(now.Sub(e.seen).Milliseconds()), true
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
			delete(s.producers, id)
		}
	}
}
