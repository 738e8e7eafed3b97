package partition

import (
	"fmt"
	"log/slog"

	"github.com/pawlbroker/pawl/broker/internal/control/epochgap"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// A retainedRange is the offsets [from, to) of committed records that a follower has and its leader lacks. It is
// kept in p.rare, the rarely used fields of a partition, which p.ensureRare allocates on first use.
type retainedRange struct {
	from, to record.Offset
	epoch    record.LeaderEpoch // the leader epoch in which the follower found this
}

// retainCommitted reports whether a response asks the follower to discard records that it knows to be
// committed, although no unclean election has given them up. The leader must have lost them. The follower
// then keeps its log and stays out of the ISR until an operator chooses a history: retainCommitted records the
// range, logs it once per leader epoch, and pauses fetching.
func (f *follower) retainCommitted(p *Partition, resp *wire.FetchedPartition, at Moment, out *Out) bool {
	t, r := f.table, &p.replica
	retained := p.retainedRange()
	diverges := resp.Err == nil && resp.Diverging.Epoch != record.NoEpoch && resp.Diverging.End >= 0
	if retained == nil && !diverges {
		return false
	}
	// Committed records may be given up if the topic allows unclean elections, or if one has taken place
	// since the epoch of the last committed record. Below the feature level LevelRecovery, the metadata does
	// not record unclean elections.
	state, ok := t.image.Partition(p.topic.ID, p.index)
	mayTruncateCommitted := !ok ||
		t.image.FeatureLevel() < metadata.LevelRecovery ||
		p.topic.Config.UncleanLeaderAllowed ||
		r.EpochOf(p.committedEnd()-1) < state.UncleanEpoch
	if mayTruncateCommitted {
		p.ensureRare().retained = nil
		return false
	}
	// A range that was found earlier in this epoch is not computed again, because the leader's retention
	// may have hidden the divergence since.
	if retained == nil {
		// The range begins where the logs differ, but excludes records that either replica has deleted.
		commonEnd := r.CommonEnd(replica.Divergence{Epoch: resp.Diverging.Epoch, End: resp.Diverging.End})
		from := max(commonEnd, resp.LogStart, r.LogStart())
		if p.contradictsRemoteLog() { // the leader has not deleted these offsets, but has uploaded other records
			from = max(commonEnd, p.remoteLog().Start, r.LogStart())
		}
		if from >= p.committedEnd() {
			return false
		}
		assert.Reached("partition: follower keeps committed records that its leader lacks")
		if from >= r.HighWatermark() {
			assert.Reached("partition: follower keeps records above its high watermark")
		}
		retained = &retainedRange{from: from, to: p.committedEnd(), epoch: r.Epoch()}
		p.ensureRare().retained = retained
		out.Lines = append(out.Lines, Line{Level: slog.LevelError,
			Text: "the leader lacks committed records that this replica has; keeping them and staying out of sync; see pawl cluster health",
			Attrs: append(p.attrs(), slog.Int("leader", int(r.Leader())),
				slog.Int64("from_offset", int64(retained.from)), slog.Int64("to_offset", int64(retained.to)))})
	}
	f.backOff(p, at)
	return true
}

// committedEnd returns the end of the records that a follower must take for committed. After a crash, its high watermark
// is only that of the last checkpoint. That is harmless while the metadata guarantees a complete leader, but a recovered
// quorum guarantees none for the records from before the recovery.
func (p *Partition) committedEnd() record.Offset {
	r := &p.replica
	if epochgap.Between(r.EpochOf(r.LogEnd()-1), r.Epoch()) {
		return r.LogEnd()
	}
	return r.HighWatermark()
}

// retainedRange returns the committed records that this replica has and its present leader lacks, or nil.
func (p *Partition) retainedRange() *retainedRange {
	if p.rare == nil || p.rare.retained == nil || p.rare.retained.epoch != p.replica.Epoch() {
		return nil
	}
	return p.rare.retained
}

// String names the offsets for an operator.
func (k *retainedRange) String() string { return fmt.Sprintf("offsets %d to %d", k.from, k.to-1) }
