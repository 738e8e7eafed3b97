package partition

import (
	"log/slog"

	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// enforceRetention deletes the expired segments of the partitions that this node
// leads. Followers take the log start offset from their leader, so replicas agree
// on it although their segments differ.
func (m *maintenance) enforceRetention(at Moment, out *Out) {
	m.retentionAt = at.Now.Add(m.retentionInterval)
	if !m.table.cleanupEnabled() {
		return
	}
	if !m.table.MetadataRecent(at.Now) { // the retention settings may be out of date
		m.retentionAt = min(m.retentionAt, at.Now.Add(retryDelay))
		return
	}
	// advanceStart submits one job for each partition whose log start offset advances, so the growth of
	// out.Jobs counts them.
	jobsBefore := len(out.Jobs)
	for _, p := range m.table.sortedPartitions() {
		if p.isTiered() {
			m.table.tier.Check(p.logID())
		} else if p.replica.IsActiveLeader() {
			expiredBelow := p.cleanupLog().ExpiredBelow(at.Cluster)
			m.table.deletions.advanceStart(p, max(expiredBelow, p.maxFollowerLogStart()), out)
		}
	}
	if n := len(out.Jobs) - jobsBefore; n > 0 {
		assert.Reached("partition: segments expired")
		m.table.Stats.RetentionDeletions += int64(n)
		out.Lines = append(out.Lines, Line{Level: slog.LevelInfo, Text: "deleting expired segments",
			Attrs: []slog.Attr{slog.Int("partitions", n)}})
	}
	// If space is short, also look for expired records within the first segments.
	m.table.partialRetention.search(at, out)
}

// maxFollowerLogStart is the highest log start offset of an in-sync follower. It exceeds
// the leader's if a former leader deleted records just before the failover.
func (p *Partition) maxFollowerLogStart() (start record.Offset) {
	p.replica.EachFollower(func(f replica.FollowerStatus) {
		if f.InSync {
			start = max(start, f.LogStart)
		}
	})
	return min(start, p.replica.HighWatermark())
}
