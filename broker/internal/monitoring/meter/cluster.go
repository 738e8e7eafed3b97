package meter

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Lease counts the expirations of a node's lease, the period for which the controller has promised not to
// fence it. No event marks an expiry, so it is counted when the lease is next set.
type Lease struct {
	until   clock.Instant // 0 while there is no lease
	expired int64
}

// Set records the lease's new end: a renewal, or a revocation if until has passed.
func (m *Lease) Set(until, now clock.Instant) {
	// The previous lease counts as expired if it ran out before this call, or if this call revokes it.
	if m.until > 0 && min(m.until, until) <= now {
		m.expired++
	}
	if m.until = until; until <= now {
		m.until = 0
	}
}

// Expirations returns how often the lease has expired, including an expiry that is still in effect.
func (m *Lease) Expirations(now clock.Instant) int64 {
	if m.until > 0 && m.until <= now {
		return m.expired + 1
	}
	return m.expired
}

// Quorum measures the metadata log. It samples the commit latency by timing one entry at a time on the Raft
// leader: Saving notes when a write begins, Saved picks the last entry of that write, and Applied stops the
// timer once that entry has committed.
type Quorum struct {
	counters telemetry.Quorum
	// last is the index of the last entry that has been saved.
	last  quorum.Index
	timed quorum.Index // the entry being timed, or 0
	// timedAt is when the write of the timed entry began, and savingAt when the latest write began.
	timedAt  clock.Instant
	savingAt clock.Instant
}

// Restored sets the end of the log that was recovered.
func (m *Quorum) Restored(last quorum.Index) { m.last = last }

// Saving records that a write of the log begins.
func (m *Quorum) Saving(now clock.Instant) { m.savingAt = now }

// Saved records that the write has completed and the log now ends at last. It counts the new entries as
// appended on the Raft leader and as fetched on a follower. The leader starts timing the last of them,
// unless it is still timing an earlier entry.
func (m *Quorum) Saved(leading bool, last quorum.Index) {
	// added is 0 if a truncation has made the log shorter.
	added := int64(max(last, m.last) - m.last)
	if m.last = last; !leading {
		m.counters.Fetched += added
		m.timed = 0
	} else if m.counters.Appended += added; m.timed == 0 && added > 0 {
		m.timed, m.timedAt = last, m.savingAt
	}
}

// Applied records how far the log has committed. If that includes the timed entry, it records its latency.
func (m *Quorum) Applied(index quorum.Index, now clock.Instant) {
	if m.timed != 0 && index >= m.timed {
		m.counters.Commits.Observe(now.Sub(m.timedAt))
		m.timed = 0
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
	out.Leader, out.Vote = metadata.NodeID(status.Leader), metadata.NodeID(q.Vote())
	out.Term, out.CommitIndex, out.LastIndex = int64(status.Term), int64(status.Commit), int64(q.LastIndex())
	for _, member := range status.Members {
		if member.Voter {
			out.Voters = append(out.Voters, metadata.NodeID(member.Node))
		}
	}
}
