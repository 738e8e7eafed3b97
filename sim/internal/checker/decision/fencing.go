package decision

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// This file has the model with which the simulator checks that the controller fences no broker too early. Each
// heartbeat response to an unfenced broker grants it a lease. Fencing must wait until the last lease has expired, and
// needs a cause: silence for the session timeout, which grows with the recent gaps between heartbeats, or an event
// such as a closed connection.

// leaseGrace is how long after a heartbeat response the controller does not fence the broker.
const leaseGrace = 550 * time.Millisecond

// session is what one controller has seen of one broker process since it first granted that process a lease. It gives
// a lower bound of the adaptive session timeout. All instants are readings of the controller's clock.
type session struct {
	minTimeout, maxTimeout time.Duration

	lastHeartbeat clock.Instant
	lastLease     clock.Instant
	// peak is the longest recent gap between heartbeats. It decays faster than the controller's.
	peak time.Duration

	// Heartbeats are numbered from 1, to order leases and causes for fencing. A cause stops counting once a later
	// heartbeat has been granted a lease, since the controller evidently did not act on it.
	heartbeats int // the number of the latest heartbeat
	granted    int // the latest heartbeat that has got a lease
	causeAfter int // the latest heartbeat after which there was a cause for fencing, or -1
}

// timeout returns the least silence after which the broker may be fenced. The factor 7/5 is a little below the
// controller's 3/2 (package accrual), so that the result is a lower bound.
func (s *session) timeout() time.Duration { return min(max(s.minTimeout, s.peak*7/5), s.maxTimeout) }

// heartbeat records a heartbeat and returns its number.
func (s *session) heartbeat(now clock.Instant) int {
	gap := now.Sub(s.lastHeartbeat)
	if gap >= s.timeout() {
		s.suspect()
	}
	// The controller remembers a gap for about a minute. Here the peak decays linearly, to 0 after memoryMillis.
	const memoryMillis = 50_000
	decayed := s.peak - s.peak/memoryMillis*time.Duration(min(gap.Milliseconds()+1, memoryMillis))
	s.peak = max(decayed, min(gap, s.timeout()))
	s.lastHeartbeat = now
	s.heartbeats++
	return s.heartbeats
}

// suspect records a cause for fencing, such as a closed connection.
func (s *session) suspect() { s.causeAfter = s.heartbeats }

// grant records that the response to the heartbeat with the given number has granted a lease.
func (s *session) grant(heartbeat int, now clock.Instant) {
	s.granted = max(s.granted, heartbeat)
	s.lastLease = now
}

// whyNotFenced returns the reason why the broker must not be fenced yet, or "".
func (s *session) whyNotFenced(now clock.Instant) string {
	suspectedSinceLease := s.causeAfter >= s.granted
	switch {
	case now.Sub(s.lastLease) < leaseGrace:
		return "its lease has not expired"
	case !suspectedSinceLease && now.Sub(s.lastHeartbeat) < s.timeout():
		return "it has not been silent for its session timeout"
	}
	return ""
}
