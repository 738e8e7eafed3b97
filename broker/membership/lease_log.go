package membership

import (
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

const (
	// leaseWarnDelay is how long a lease must have been expired before a warning. A failover
	// usually ends sooner.
	leaseWarnDelay = time.Second
	// leaseWarnInterval is the minimum interval between warnings.
	leaseWarnInterval = time.Minute
)

// leaseLog is the state of the warnings about an expired lease.
type leaseLog struct {
	checkAt   clock.Instant // when logLease is due, or clock.Never
	warned    bool          // the current expiry has been logged
	expiredAt clock.Instant // valid if warned
	warnedAt  clock.Instant // of the last warning, or 0
}

// HasLease reports whether the broker holds a valid lease, and so cannot have been fenced.
func (m *Member) HasLease(now clock.Instant) bool { return now < m.leaseExpiry }

// logLease warns when the lease has been expired for leaseWarnDelay, and logs the renewal that follows a
// warning. It sets checkAt to the next time at which a warning may be due.
func (m *Member) logLease(now clock.Instant, out *Output) {
	state := &m.leaseLog
	state.checkAt = clock.Never
	warnAt := m.leaseExpiry.Add(leaseWarnDelay)
	expectsLease := m.leaseExpiry != 0 && m.joined && !m.shuttingDown // the expiry is 0 before the first lease
	switch {
	case m.HasLease(now):
		if state.warned {
			state.warned = false
			out.LogEntries = append(out.LogEntries, LogEntry{Level: slog.LevelInfo, Text: "lease renewed",
				Attrs: []slog.Attr{slog.Duration("elapsed", now.Sub(state.expiredAt).Round(100*time.Millisecond))}})
		}
		if m.leaseExpiry != clock.Never { // the only voter's lease does not expire
			state.checkAt = warnAt
		}
	case !expectsLease || state.warned:
		// There is nothing new to log.
	case state.warnedAt != 0 && now.Sub(state.warnedAt) < leaseWarnInterval:
		// The previous warning is too recent, so postpone this one.
		state.checkAt = max(warnAt, state.warnedAt.Add(leaseWarnInterval))
	case now < warnAt:
		state.checkAt = warnAt
	default:
		state.warned = true
		state.warnedAt = now
		state.expiredAt = m.leaseExpiry
		controller := slog.Int("controller", int(m.controller))
		if m.controller == metadata.NoNode {
			controller = slog.String("controller", "none")
		}
		out.LogEntries = append(out.LogEntries, LogEntry{Level: slog.LevelWarn, Text: "lease expired: the active controller responds slowly or not at all; reads need an extra round trip",
			Attrs: []slog.Attr{controller, slog.Bool("fenced", m.fenced)}})
	}
}
