package partition

import (
	"errors"
	"log/slog"
	"slices"

	"github.com/pawlbroker/pawl/broker/controller/epochgap"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// noteDoubtfulTail records that the log diverges at an offset, if only an unverified election suggests that the
// records from there on may be committed.
func noteDoubtfulTail(p *local.Partition, state *metadata.Partition, from record.Offset) {
	r, cfg := &p.Replica, &p.Topic.Config
	last := r.EpochOf(r.LogEnd() - 1)
	isDoubtful := from < r.LogEnd() && state.MayHaveLost(last) && !epochgap.Between(last, r.Epoch())
	// Compaction reads only committed records, and a crash does not lower its reach. A mirror's gaps also raise that.
	wasCompacted := cfg.Compact && !cfg.Mirrored && from < expectedCompaction(p).Reach
	lostCommitted := from < r.HighWatermark() || wasCompacted || contradictsRemoteLog(p)
	if isDoubtful && !lostCommitted && p.DoubtfulTail() == nil {
		p.EnsureCold().Tail = &local.DoubtfulTail{From: from, Epoch: r.Epoch()}
	}
}

// setsTailAside reports whether a follower may give up a doubtful tail without an operator. A former replica that a
// reassignment brings back may not, because an operator does that in order to elect it.
func (f *follower) setsTailAside(p *local.Partition, state *metadata.Partition) bool {
	if slices.Contains(state.Adding, f.Node.Self) {
		return false
	}
	return p.Saves.Has(local.HasWatermark) || f.setsUnknownTailAside(p, state)
}

// saveTail submits the job that sets a tail aside, unless that is running or would fail as it did before.
func (f *follower) saveTail(p *local.Partition, tail *local.DoubtfulTail, out *Output) {
	space := f.SpaceOf(p)
	keepFree := space.Reserve() / 2 // as for other essential writes
	lacksSpace := tail.Err != nil && space.Total() > 0 && space.Free()-tail.Bytes < keepFree
	if tail.Saving || lacksSpace || errors.As(tail.Err, new(*storage.CorruptionError)) {
		return
	}
	tail.Saving = true
	ticket := f.Events.Await(func(res job.Result, at EventTime, out *Output) {
		tail.Saving, tail.Saved = false, res.Err == nil
		tail.Bytes, tail.Err = res.Bytes, res.Err
		if tail.Saved && p.IsOpen() {
			assert.Reached("partition: follower sets a doubtful tail aside")
			p.Log(out, slog.LevelWarn, "set aside records that the leader lacks; see pawl cluster health",
				slog.Int64("from_offset", int64(tail.From)), slog.Int64("bytes", tail.Bytes), f.Dirs[res.Dir].LogAttr())
			f.endBackoff(p, at)
		}
	})
	f.table.submit(p, job.SetAside{Ticket: ticket, Log: p.LogID(), From: tail.From, KeepFreeBytes: keepFree}, out)
}
