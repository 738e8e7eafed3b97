package partition

import (
	"log/slog"

	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// missedTombstones reports whether the leader's compaction may have removed tombstones that this follower has
// not fetched. The follower would then keep the old values of deleted keys for ever. That needs a log that
// lacks committed records, so the replicas that made the write quorum have all that this one discards.
func missedTombstones(p *local.Partition, resp *wire.FetchedPartition) bool {
	return !p.Replica.Empty() && expectedCompaction(p).MissesTombstones(resp.Compaction, p.Replica.LogEnd())
}

// copiedLostCompaction reports whether the follower is partway through a compacted log from before an unclean election.
// That compaction removed values in favor of later records, which the election may have given up.
func (f *follower) copiedLostCompaction(p *local.Partition) bool {
	r := &p.Replica
	if r.Matched() || r.Empty() || !p.OutsideISRAndELR || expectedCompaction(p).Reach <= r.LogEnd() {
		return false
	}
	state, ok := f.Image.Partition(p.Topic.ID, p.Index)
	return ok && p.Topic.Config.Compact && r.EpochOf(r.LogEnd()-1) < state.UncleanEpoch
}

// recopy discards the log so that it is fetched again from the leader's log start.
func (f *follower) recopy(p *local.Partition, resp *wire.FetchedPartition, out *Output) {
	assert.Reached("partition: compacted log copied again")
	p.Log(out, slog.LevelInfo, "refetching the whole log because the leader has purged tombstones that this replica missed",
		slog.Int64("log_end", int64(p.Replica.LogEnd())))
	f.Stats.Truncations++
	f.reset(p, resp.LogStart, out)
}

// trimGap shortens a leading gap batch that begins before the follower's log end. A gap batch is an empty placeholder
// for offsets that compaction has removed.
func trimGap(batches []record.Batch, end record.Offset) []record.Batch {
	b := batches[0]
	if !b.IsGap() || end <= b.BaseOffset() || end >= b.NextOffset() {
		return batches
	}
	assert.Reached("partition: log ends within the leader's gap batch")
	return append([]record.Batch{record.Gap(end, b.NextOffset(), b.LeaderEpoch())}, batches[1:]...)
}
