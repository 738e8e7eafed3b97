package membership

// This file provides the cluster time, by which data expires. A wall clock that is wrongly ahead would delete
// data early, so there are two defenses:
//  1. Each node guards its own clock (guardedClock). It detects a jump by comparing the wall clock with the
//     monotonic clock. After a forward jump it keeps to the old, trusted time, until the new time has run
//     steadily for a probation period.
//  2. The cluster time is the median of the brokers' guarded clocks (ClusterTime), so one broker that is
//     wrong for longer has no effect either.

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// A wall clock has jumped if, between two readings, it differs from the monotonic clock by more than
	// minJump plus the drift allowed for that interval, or by more than maxJump.
	minJump, maxJump = time.Second, time.Minute
	// defaultJumpProbation applies if Config.JumpProbation is zero.
	defaultJumpProbation = time.Hour
	// clusterTimeTTL is how long the controller's time is extrapolated.
	clusterTimeTTL = 5 * time.Second
)

// clockReading is a wall-clock time and the instant at which it was taken.
type clockReading struct {
	wall    record.Timestamp
	takenAt clock.Instant
	valid   bool
}

// extrapolate extrapolates the reading with the monotonic clock.
func (r clockReading) extrapolate(now clock.Instant) record.Timestamp {
	return r.wall + record.Timestamp(now.Sub(r.takenAt).Milliseconds())
}

// consistentWith reports whether a later reading follows from r without a jump.
func (r clockReading) consistentWith(later clockReading, driftPercent int) bool {
	allowedDrift := later.takenAt.Sub(r.takenAt) / 100 * time.Duration(driftPercent)
	tolerance := min(minJump+allowedDrift, maxJump)
	diff := int64(later.wall - r.extrapolate(later.takenAt))
	absDiff := max(diff, -diff)
	return absDiff <= tolerance.Milliseconds()
}

// guardedClock is the node's wall clock, with forward jumps ignored during their probation. A backward jump
// takes effect at once, and so does a jump back to the trusted time.
type guardedClock struct {
	latest   clockReading
	trusted  clockReading  // equals latest, except during the probation after a jump
	jumpedAt clock.Instant // the time of the last jump
}

// observe records a reading and reports whether it is a jump to a time ahead of the trusted one.
func (c *guardedClock) observe(r clockReading, driftPercent int, probation time.Duration) (jumpedForward bool) {
	previous := c.latest
	c.latest = r
	switch {
	case !previous.valid || c.trusted.consistentWith(r, driftPercent):
		// This is the first reading, or it agrees with the trusted time.
		c.trusted = r
	case !previous.consistentWith(r, driftPercent):
		// The clock has just jumped, which starts or restarts the probation.
		c.jumpedAt = r.takenAt
		return r.wall > c.trusted.extrapolate(r.takenAt)
	case r.takenAt.Sub(c.jumpedAt) >= probation:
		// The clock has run steadily since its last jump for long enough to be trusted.
		c.trusted = r
	}
	return false
}

// read returns the guarded time, or false before the first reading. It is the earlier of the latest and the
// trusted time, which is why only a backward jump takes effect during the probation.
func (c *guardedClock) read(now clock.Instant) (record.Timestamp, bool) {
	return min(c.latest.extrapolate(now), c.trusted.extrapolate(now)), c.latest.valid
}

// ObserveWall gives the member a reading of the node's wall clock.
func (m *Member) ObserveWall(wall record.Timestamp, now clock.Instant, out *Output) {
	probation := cmp.Or(m.cfg.JumpProbation, defaultJumpProbation)
	jumpedForward := m.wallClock.observe(clockReading{wall: wall, takenAt: now, valid: true}, m.cfg.MaxDrift, probation)
	if jumpedForward {
		out.LogEntries = append(out.LogEntries, LogEntry{Level: slog.LevelWarn, Text: "wall clock jumped forward; expiration ignores the jump for now",
			Attrs: []slog.Attr{slog.Int64("jump_ms", int64(wall-m.wallClock.trusted.extrapolate(now))), slog.Duration("ignored_for", probation)}})
	}
}

// ClusterTime returns the time by which data expires: the lower median of the brokers' wall clocks, which
// one wrong clock cannot move forward. Heartbeats carry each broker's guarded clock to the controller, and
// the responses carry the median. A single node uses its own guarded clock.
//
// The time advances with the monotonic clock between heartbeats, and a response may correct it in either
// direction. While ClusterTime reports false, nothing may expire.
func (m *Member) ClusterTime(now clock.Instant) (record.Timestamp, bool) {
	if m.joined && m.singleNode() {
		return m.wallClock.read(now)
	}
	if m.clusterTime.valid && now.Sub(m.clusterTime.takenAt) <= clusterTimeTTL {
		return m.clusterTime.extrapolate(now), true
	}
	return 0, false
}
