package partition

import (
	"fmt"
	"log/slog"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// keptRange is committed records that a follower has and its leader lacks.
type keptRange struct {
	from, to record.Offset
	epoch    record.LeaderEpoch // in which that was found
}

// keepsCommitted reports whether a response asks the follower to discard records that it knows to be
// committed, although no unclean election has given them up. The leader must have lost them. The follower
// then keeps its log and stays out of the ISR until an operator chooses a history: keepsCommitted records the
// range, logs it once per leader epoch, and pauses fetching.
func (f *follower) keepsCommitted(p *Partition, got *wire.FetchedPartition, at Moment, out *Out) bool {
	t, r, kept := f.table, &p.replica, p.kept()
	// Nothing is at stake unless a range is already kept or the response has a valid diverging epoch.
	if kept == nil && (got.Err != nil || got.Diverging.Epoch == record.NoEpoch || got.Diverging.End < 0) {
		return false
	}
	// Committed records may be given up if the topic allows unclean elections, or if one has taken place
	// since the epoch of the last committed record. Below LevelRecovery the metadata does not record them.
	state, ok := t.image.Partition(p.topic.ID, p.index)
	if !ok || t.image.FeatureLevel() < metadata.LevelRecovery || p.topic.Config.UncleanLeaderAllowed ||
		r.EpochOf(r.HighWatermark()-1) < state.UncleanEpoch {
		p.extra().kept = nil
		return false
	}
	// A range that was found earlier in this epoch is not computed again, because the leader's retention
	// may have hidden the divergence since.
	if kept == nil {
		// The range begins where the logs differ, but excludes records that either replica has deleted.
		from := max(r.CommonEnd(replica.Divergence{Epoch: got.Diverging.Epoch, End: got.Diverging.End}), got.LogStart, r.LogStart())
		if from >= r.HighWatermark() {
			return false
		}
		assert.Reached("partition: follower keeps committed records that its leader lacks")
		kept = &keptRange{from, r.HighWatermark(), r.Epoch()}
		p.extra().kept = kept
		out.Lines = append(out.Lines, Line{Level: slog.LevelError,
			Text:  "the leader lacks committed records that this replica has; keeping them and staying out of sync; see pawl cluster health",
			Attrs: append(p.attrs(), slog.Int("leader", int(r.Leader())), slog.Int64("from_offset", int64(kept.from)), slog.Int64("to_offset", int64(kept.to)))})
	}
	r.Pause(at.Now.Add(spaceRetry))
	t.isr.schedule(p) // sets the timer that ends the pause
	return true
}

// kept returns the committed records that this replica has and its present leader lacks, or nil.
func (p *Partition) kept() *keptRange {
	if p.rare == nil || p.rare.kept == nil || p.rare.kept.epoch != p.replica.Epoch() {
		return nil
	}
	return p.rare.kept
}

// String names the offsets for an operator.
func (k *keptRange) String() string { return fmt.Sprintf("offsets %d to %d", k.from, k.to-1) }
