package scenario

import (
	"bytes"
	"time"

	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/transport"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// scrubLimit is the time that a node gets for two complete scrub passes.
const scrubLimit = 10 * time.Minute

// silentCorruption flips a bit in a verified batch that no client reads any more. The
// scrub must find it. A replicated log must get its bytes back, and a sole replica must
// stay in service.
func silentCorruption(e *env) {
	if e.Config.Scrub.BytesPerSecond == 0 || e.skips("scrub") || e.LivenessWaived() || e.AnyCorrupted() || !e.AllServing() {
		return
	}
	rng := e.Kernel.Stream("silent corruption")
	m := e.Machines[rng.IntN(len(e.Machines))]
	// Choose among the node's intact, non-empty replicas of the main topic. A Glance is a replica's status.
	var logs []partition.Glance
	table := m.Node.Table()
	table.Glances(func(g partition.Glance) {
		if g.Topic == cluster.MainTopic && g.Damage == nil && g.LogStart < g.HighWatermark {
			logs = append(logs, g)
		}
	})
	if len(logs) == 0 {
		return
	}
	g := logs[rng.IntN(len(logs))]
	offset := g.LogStart + record.Offset(rng.Int64N(int64(g.HighWatermark-g.LogStart)))
	region, original := storedBatch(g.View, offset)
	if original == nil {
		return
	}
	// before is a copy of the counters.
	pos, before := region.Pos+rng.Int64N(region.Len), table.Stats
	if !m.DiskAt(g.Dir).FlipBit(region.File.Name(), pos, 0) {
		return
	}
	e.Count("silent corruption")
	// While Rotten is set, the model allows bytes to become corrupt after a node has verified them.
	defer func(rotten bool) { e.Check.Rotten = rotten }(e.Check.Rotten)
	e.Check.Rotten = true

	found := func() bool { return table.Stats.ScrubCorruptions > before.ScrubCorruptions }
	// The pass in progress may be past the batch already, so allow for the end of a second one.
	e.RunUntil(scrubLimit, func() bool { return found() || table.Stats.ScrubPasses >= before.ScrubPasses+2 })
	switch state, _ := e.Check.Newest().Partition(g.Log.Topic, g.Log.Partition); {
	case e.Failed():
	case !found():
		e.Check.Violate("the scrub finds corruption", "%s: %s at %d", m.Name, region.File.Name(), pos)
	case len(state.Replicas) == 1:
		table.Glances(func(now partition.Glance) {
			if now.Log == g.Log && now.Damage != nil {
				e.Check.Violate("the scrub leaves a sole replica in service", "%s: %v", m.Name, now.Damage)
			}
		})
		m.DiskAt(g.Dir).FlipBit(region.File.Name(), pos, 0) // restores the bit, since no replica can
	default:
		if !e.RunUntil(scrubLimit, e.Sampled(func() bool {
			_, now := storedBatch(m.View(g.Log), offset)
			return bytes.Equal(now, original)
		})) && !e.Failed() {
			e.Check.Violate("the scrub repairs a replica", "%s: %s at %d", m.Name, region.File.Name(), pos)
		}
		e.AwaitConvergence()
	}
}

// storedBatch returns the batch that holds an offset, or no bytes if it cannot be read.
func storedBatch(v storage.View, offset record.Offset) (storage.Region, []byte) {
	// With a limit of one byte, Read returns exactly one batch.
	r, err := v.Read(offset, v.End(), 1)
	if err != nil || r.Len == 0 {
		return r, nil
	}
	batch, _ := transport.AppendRegion(nil, r)
	return r, batch
}
