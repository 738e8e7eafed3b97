package partition

import (
	"log/slog"

	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// enforceRetention deletes the expired segments of the partitions that this node
// leads. Followers take the log start offset from their leader, so replicas agree
// on it although their segments differ.
func (m *maintenance) enforceRetention(at Moment, out *Out) {
	m.retentionAt = at.Now.Add(m.retentionInterval)
	if !m.CleanupEnabled() {
		return
	}
	if !m.MetadataRecent(at.Now) { // the retention settings may be out of date
		m.retentionAt = min(m.retentionAt, at.Now.Add(local.RetryDelay))
		return
	}
	// advanceStart submits one job for each partition whose log start offset advances, so the growth of
	// out.Jobs counts them.
	jobsBefore := len(out.Jobs)
	for _, p := range m.SortedPartitions() {
		if p.IsTiered() {
			m.table.tier.Check(p.LogID())
			m.table.rescues.expire(p, at, out)
		} else if p.Replica.IsActiveLeader() {
			expiredBelow := p.CleanupLog().ExpiredBelow(at.Cluster)
			m.table.deletions.advanceStart(p, max(expiredBelow, maxFollowerLogStart(p)), out)
		}
	}
	if n := len(out.Jobs) - jobsBefore; n > 0 {
		assert.Reached("partition: segments expired")
		m.Stats.RetentionDeletions += int64(n)
		out.Lines = append(out.Lines, Line{Level: slog.LevelInfo, Text: "deleting expired segments",
			Attrs: []slog.Attr{slog.Int("partitions", n)}})
	}
	m.table.partialRetention.search(at, out)
}

// maxFollowerLogStart is the highest log start offset of an in-sync follower. It exceeds
// the leader's if a former leader deleted records just before the failover.
func maxFollowerLogStart(p *local.Partition) (start record.Offset) {
	p.Replica.EachFollower(func(f replica.FollowerStatus) {
		if f.InSync {
			start = max(start, f.LogStart)
		}
	})
	return min(start, p.Replica.HighWatermark())
}
