package shard

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// Timer is an entry of the shard's timer heap. Timers are never cancelled, so fire must check
// that its timer still applies.
type Timer interface {
	Fire(at EventTime, out *Output)
}

// NextWake returns when Wake is due, or clock.Never.
func (s *Shard) NextWake() clock.Instant { return s.Timers.Next() }

// Wake runs the timers that are due. It stops once their records fill half a batch or the budget is spent, and leaves
// the remaining timers to the next call.
func (s *Shard) Wake(at EventTime, out *Output) {
	size := 0 // the bytes of out.Records[:counted]
	counted := 0
	for more := true; more && size <= s.Config.MaxRecordBytes/2; {
		t, ok := s.Timers.PopDue(at.Now)
		if !ok {
			return
		}
		t.Fire(at, out)
		size += BatchBytes(out.Records[counted:])
		more = at.Budget.Spend(1 + len(out.Records) - counted)
		counted = len(out.Records)
	}
}

// leaseGrace is how long a deposed coordinator's lease can outlast the election: controller.LongestLease and 10% of
// clock drift.
const leaseGrace = 550 * time.Millisecond

// MemberDeadline returns the end of a timeout that removes a member. Just after a load, the previous coordinator may
// still confirm the member's assignment, so the timeout starts no earlier than the end of that coordinator's lease.
func (s *Shard) MemberDeadline(timeout time.Duration, at EventTime) clock.Instant {
	return max(at.Now, s.formerLeaseEnd).Add(timeout)
}

// unverifiedClockRetryDelay is how long an expiry check waits when the wall time is unverified.
const unverifiedClockRetryDelay = time.Second

// PostponeIfClockUnverified reschedules an expiry check if the wall time is unverified, and reports
// whether it did.
func (s *Shard) PostponeIfClockUnverified(check Timer, at EventTime) bool {
	if at.WallUnverified {
		s.Timers.Add(at.Now.Add(unverifiedClockRetryDelay), check)
	}
	return at.WallUnverified
}

// MaxExpiryRecords bounds the number of records that expiry produces in one call of Shard.Wake, which runs the timers
// that are due. The remaining work is rescheduled.
const MaxExpiryRecords = 1000

// maxTimerDelay bounds how far ahead a timer is scheduled, so that those of removed members do not accumulate.
const maxTimerDelay = time.Minute

// Alarm keeps one current Timer for a deadline that moves. A deadline that moves later, as with each heartbeat,
// leaves the heap alone: the timer fires early, and its owner sets the alarm again. The zero value is not set.
type Alarm struct {
	at  clock.Instant // when the current timer fires; any other is superseded
	set bool
}

// Covers reports whether the alarm fires by deadline.
func (a *Alarm) Covers(deadline clock.Instant) bool { return a.set && a.at <= deadline }

// Set makes t fire by deadline, unless that is Never.
func (a *Alarm) Set(s *Shard, t Timer, deadline clock.Instant, at EventTime) {
	if deadline != clock.Never && !a.Covers(deadline) {
		*a = Alarm{at: min(deadline, at.Now.Add(maxTimerDelay)), set: true}
		s.Timers.Add(a.at, t)
	}
}

// Take reports whether the current timer is due, and if so unsets the alarm. A superseded timer gets false.
func (a *Alarm) Take(at EventTime) bool {
	due := a.Covers(at.Now)
	if due {
		a.set = false
	}
	return due
}
