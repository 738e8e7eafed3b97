package membership

import (
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

const (
	// leaseLogAfter is how long a lease must have been expired before a warning. A failover
	// usually ends sooner.
	leaseLogAfter = time.Second
	// leaseLogEvery is the minimum interval between warnings.
	leaseLogEvery = time.Minute
)

// leaseLog is the state of the warnings about an expired lease.
type leaseLog struct {
	checkAt   clock.Instant // when logLease is due, or clock.Never
	warned    bool          // the current expiry has been logged
	expiredAt clock.Instant // valid if warned
	warnedAt  clock.Instant // of the last warning, or 0
}

// Leased reports whether the broker holds a valid lease, and so cannot have been fenced.
func (m *Member) Leased(now clock.Instant) bool { return now < m.lease }

// logLease warns when the lease has been expired for leaseLogAfter, and logs the renewal that follows a
// warning. It sets checkAt to the next time at which a warning may be due. m.lease is the end of the lease:
// 0 before the first one, and clock.Never on the only voter, whose lease does not expire.
func (m *Member) logLease(now clock.Instant, out *Out) {
	l := &m.leaseLog
	l.checkAt = clock.Never
	switch due := m.lease.Add(leaseLogAfter); {
	case m.Leased(now):
		if l.warned {
			l.warned = false
			out.Lines = append(out.Lines, Line{Level: slog.LevelInfo, Text: "lease renewed",
				Attrs: []slog.Attr{slog.Duration("elapsed", now.Sub(l.expiredAt).Round(100*time.Millisecond))}})
		}
		if m.lease != clock.Never {
			l.checkAt = due
		}
	case m.lease == 0 || l.warned || !m.joined || m.shuttingDown: // no lease is expected, or already logged
	case l.warnedAt != 0 && now.Sub(l.warnedAt) < leaseLogEvery:
		// The previous warning is too recent, so postpone this one.
		l.checkAt = max(due, l.warnedAt.Add(leaseLogEvery))
	case now < due:
		l.checkAt = due
	default:
		l.warned, l.warnedAt, l.expiredAt = true, now, m.lease
		controller := slog.Int("controller", int(m.controller))
		if m.controller == metadata.NoNode {
			controller = slog.String("controller", "none")
		}
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "lease expired: the active controller responds slowly or not at all; reads need an extra round trip",
			Attrs: []slog.Attr{controller, slog.Bool("fenced", m.fenced)}})
	}
}
