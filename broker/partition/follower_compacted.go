package partition

import (
	"log/slog"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// missedTombstones reports whether the leader's compaction may have removed tombstones that this follower has
// not fetched. The follower would then keep the old values of deleted keys for ever. That needs a log that
// lacks committed records, so it never happens to an in-sync replica.
func (p *Partition) missedTombstones(resp *wire.FetchedPartition) bool {
	return !p.replica.Empty() && p.expectedCompaction().MissesTombstones(resp.Compaction, p.replica.LogEnd())
}

// recopy discards the log so that it is fetched again from the leader's log start.
func (f *follower) recopy(p *Partition, resp *wire.FetchedPartition, out *Out) {
	assert.Reached("partition: compacted log copied again")
	out.Lines = append(out.Lines, Line{Level: slog.LevelInfo, Text: "refetching the whole log because the leader has purged tombstones that this replica missed",
		Attrs: append(p.attrs(), slog.Int64("log_end", int64(p.replica.LogEnd())))})
	f.table.Stats.Truncations++
	f.reset(p, resp.LogStart, out)
}

// trimGap shortens a leading gap batch that begins before the follower's log end. A gap batch is an empty
// placeholder for offsets that compaction has removed, and the leader's may span both offsets that the
// follower has and offsets that it lacks.
func trimGap(batches []record.Batch, end record.Offset) []record.Batch {
	b := batches[0]
	if !b.IsGap() || end <= b.BaseOffset() || end >= b.NextOffset() {
		return batches
	}
	assert.Reached("partition: log ends within the leader's gap batch")
	return append([]record.Batch{record.Gap(end, b.NextOffset(), b.LeaderEpoch())}, batches[1:]...)
}
