package shard

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// Timer is an entry of the shard's timer heap. Timers are never cancelled, so fire must check
// that its timer still applies.
type Timer interface {
	Fire(at Moment, out *Out)
}

// NextWake returns when Wake is due, or clock.Never.
func (s *Shard) NextWake() clock.Instant { return s.Timers.Next() }

// Wake runs the timers that are due. It stops once their records fill half a batch, and leaves
// the remaining timers to the next call.
func (s *Shard) Wake(at Moment, out *Out) {
	size := 0 // the bytes of out.Records[:counted]
	counted := 0
	for size <= s.Config.MaxRecordBytes/2 {
		t, ok := s.Timers.PopDue(at.Now)
		if !ok {
			return
		}
		t.Fire(at, out)
		size += BatchBytes(out.Records[counted:])
		counted = len(out.Records)
	}
}

// unverifiedClockRetryDelay is how long an expiry check waits when the wall time is unverified.
const unverifiedClockRetryDelay = time.Second

// PostponeIfClockUnverified reschedules an expiry check if the wall time is unverified, and reports
// whether it did.
func (s *Shard) PostponeIfClockUnverified(check Timer, at Moment) bool {
	if at.WallUnverified {
		s.Timers.Add(at.Now.Add(unverifiedClockRetryDelay), check)
	}
	return at.WallUnverified
}

// EmptyCheckInterval returns the interval between the checks for empty groups.
func (s *Shard) EmptyCheckInterval() time.Duration { return max(s.Config.RetentionCheck, time.Second) }

// MaxExpiryRecords bounds the number of records that expiry produces in one call of Shard.Wake, which runs the timers
// that are due. The remaining work is rescheduled.
const MaxExpiryRecords = 1000

// MaxTimerDelay bounds how far ahead a timer is scheduled, so that those of removed members do not accumulate.
const MaxTimerDelay = time.Minute
