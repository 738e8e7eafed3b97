package meter

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Lease counts the expirations of a node's lease, the period for which the controller will not
// fence it. No event marks an expiry, so it is counted when the lease is next set.
type Lease struct {
	until       clock.Instant // 0 while there is no lease
	expirations int64
}

// Set records the lease's new end. An end in the future renews the lease, and any other revokes it.
func (m *Lease) Set(until, now clock.Instant) {
	// The previous lease counts as expired if it ran out before this call, or if this call revokes it.
	if m.until > 0 && min(m.until, until) <= now {
		m.expirations++
	}
	m.until = until
	if until <= now {
		m.until = 0
	}
}

// Expirations returns how often the lease has expired, including an expiry that is still in effect.
func (m *Lease) Expirations(now clock.Instant) int64 {
	if m.until > 0 && m.until <= now {
		return m.expirations + 1
	}
	return m.expirations
}

// Quorum measures the metadata log. It samples the commit latency by timing one entry at a time on the Raft
// leader: SaveStarted notes when a write begins, SaveDone picks the last entry of that write, and Applied
// stops the timer once that entry has committed.
type Quorum struct {
	counters telemetry.Quorum
	// lastSaved is the index of the last entry that has been saved.
	lastSaved  quorum.Index
	timedIndex quorum.Index // the entry being timed, or 0
	// timedAt is when the write of the timed entry began, and saveStartedAt when the latest write began.
	timedAt       clock.Instant
	saveStartedAt clock.Instant
}

// Restored sets the end of the log that was recovered.
func (m *Quorum) Restored(last quorum.Index) { m.lastSaved = last }

// SaveStarted records that a write of the log begins.
func (m *Quorum) SaveStarted(now clock.Instant) { m.saveStartedAt = now }

// SaveDone records that the write has completed and the log now ends at last. It counts the new entries as
// appended on the Raft leader and as fetched on a follower. The leader starts timing the last of them,
// unless it is still timing an earlier entry.
func (m *Quorum) SaveDone(leading bool, last quorum.Index) {
	// added is 0 if a truncation has made the log shorter.
	added := int64(max(last, m.lastSaved) - m.lastSaved)
	m.lastSaved = last
	if !leading {
		m.counters.Fetched += added
		m.timedIndex = 0
		return
	}
	m.counters.Appended += added
	if m.timedIndex == 0 && added > 0 {
		m.timedIndex = last
		m.timedAt = m.saveStartedAt
	}
}

// Applied records how far the log has committed. If that includes the timed entry, it records its latency.
func (m *Quorum) Applied(index quorum.Index, now clock.Instant) {
	if m.timedIndex != 0 && index >= m.timedIndex {
		m.counters.Commits.Observe(now.Sub(m.timedAt))
		m.timedIndex = 0
	}
}

// Sent counts a request with Raft messages.
func (m *Quorum) Sent(req *wire.QuorumMessages) {
	m.counters.SentRequests++
	for _, message := range req.Messages {
		m.counters.SentBytes += int64(len(message))
	}
}

// Sample sets s.Quorum. q is nil while the node recovers.
func (m *Quorum) Sample(s *telemetry.Sample, q *quorum.Quorum, now clock.Instant) {
	out := &s.Quorum
	*out = m.counters
	out.Leader, out.Vote = metadata.NoNode, metadata.NoNode
	if q == nil {
		return
	}
	status := q.Status(now)
	out.Leader = metadata.NodeID(status.Leader)
	out.Vote = metadata.NodeID(q.Vote())
	out.Term = int64(status.Term)
	out.CommitIndex = int64(status.Commit)
	out.LastIndex = int64(q.LastIndex())
	for _, member := range status.Members {
		if member.Voter {
			out.Voters = append(out.Voters, metadata.NodeID(member.Node))
		}
	}
}
