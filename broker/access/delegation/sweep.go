package delegation

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxRemovals bounds the records of one call of Sweep.
const maxRemovals = 500

// Sweeper removes expired tokens, on the active controller.
type Sweeper struct {
	IntervalMillis int64         // delegation.token.expiry.check.interval.ms
	finishedAt     clock.Instant // of the last sweep, or 0
}

// Sweep returns the removals that are due. If there are too many, the next call continues at once. Nothing expires while
// clusterTime is 0, which means unknown.
func (s *Sweeper) Sweep(image metadata.Image, now clock.Instant, clusterTime record.Timestamp) (removals []metadata.Record) {
	isDue := s.finishedAt == 0 || now.Sub(s.finishedAt).Milliseconds() >= s.IntervalMillis
	if !isDue || clusterTime == 0 {
		return nil
	}
	for t := range image.DelegationTokens() {
		if len(removals) == maxRemovals {
			return removals
		}
		if t.Expires < clusterTime {
			removals = append(removals, &metadata.DelegationToken{ID: t.ID, Remove: true})
		}
	}
	s.finishedAt = now
	return removals
}
