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

// reading is a wall-clock time and the instant at which it was taken.
type reading struct {
	wall  record.Timestamp
	taken clock.Instant
	valid bool
}

// at extrapolates the reading with the monotonic clock.
func (r reading) at(now clock.Instant) record.Timestamp {
	return r.wall + record.Timestamp(now.Sub(r.taken).Milliseconds())
}

// predicts reports whether a later reading follows from r without a jump.
func (r reading) predicts(later reading, driftPercent int) bool {
	tolerance := min(minJump+later.taken.Sub(r.taken)/100*time.Duration(driftPercent), maxJump)
	diff := int64(later.wall - r.at(later.taken))
	return max(diff, -diff) <= tolerance.Milliseconds()
}

// guardedClock is the node's wall clock, with forward jumps ignored during their probation. A backward jump
// takes effect at once, and so does a jump back to the trusted time.
type guardedClock struct {
	// latest is the most recent reading, and jumpedAt the time of the last jump.
	latest   reading
	trusted  reading // equals latest, except during the probation after a jump
	jumpedAt clock.Instant
}

// observe records a reading and reports whether it is a jump to a time ahead of the trusted one.
func (c *guardedClock) observe(r reading, driftPercent int, probation time.Duration) (jumpedForward bool) {
	previous := c.latest
	c.latest = r
	switch {
	case !previous.valid || c.trusted.predicts(r, driftPercent):
		// This is the first reading, or it agrees with the trusted time.
		c.trusted = r
	case !previous.predicts(r, driftPercent):
		// The clock has just jumped, which starts or restarts the probation.
		c.jumpedAt = r.taken
		return r.wall > c.trusted.at(r.taken)
	case r.taken.Sub(c.jumpedAt) >= probation:
		// The clock has run steadily since its last jump for long enough to be trusted.
		c.trusted = r
	}
	return false
}

// read returns the guarded time, or false before the first reading. It is the earlier of the latest and the
// trusted time, which is why only a backward jump takes effect during the probation.
func (c *guardedClock) read(now clock.Instant) (record.Timestamp, bool) {
	return min(c.latest.at(now), c.trusted.at(now)), c.latest.valid
}

// ObserveWall gives the member a reading of the node's wall clock.
func (m *Member) ObserveWall(wall record.Timestamp, now clock.Instant, out *Out) {
	probation := cmp.Or(m.cfg.JumpProbation, defaultJumpProbation)
	if m.wall.observe(reading{wall, now, true}, m.cfg.MaxDrift, probation) {
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "wall clock jumped forward; expiration ignores the jump for now",
			Attrs: []slog.Attr{slog.Int64("jump_ms", int64(wall-m.wall.trusted.at(now))), slog.Duration("ignored_for", probation)}})
	}
}

// ClusterTime returns the time by which data expires: the lower median of the brokers' wall clocks, which
// one wrong clock cannot move forward. Heartbeats carry each broker's guarded clock to the controller, and
// the responses carry the median. A single node uses its own guarded clock.
//
// The time advances with the monotonic clock between heartbeats, and a response may correct it in either
// direction. While ClusterTime reports false, nothing may expire.
func (m *Member) ClusterTime(now clock.Instant) (record.Timestamp, bool) {
	switch t := m.clusterTime; {
	case m.joined && m.singleNode():
		return m.wall.read(now)
	case t.valid && now.Sub(t.taken) <= clusterTimeTTL:
		return t.at(now), true
	}
	return 0, false
}
