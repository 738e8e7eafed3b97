package scenario

import (
	"bytes"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/wire/transport"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// scrubLimit is the time that a node gets for two complete scrub passes.
const scrubLimit = 10 * time.Minute

// silentCorruption flips a bit in a verified batch that no client reads any more. The
// scrub must find it. A replicated log must get its bytes back, and a sole replica must
// stay in service.
func silentCorruption(e *env) {
	if e.Config.Scrub.BytesPerSecond == 0 || e.LivenessWaived() || e.AnyCorrupted() || !e.AllServing() || !e.runs(swarm.SilentCorruption, !e.shouldSkip("scrub")) {
		return
	}
	rng := e.Kernel.Stream("silent corruption")
	m := e.Machines[rng.IntN(len(e.Machines))]
	candidates := corruptibleReplicas(m.Node.Table())
	if len(candidates) == 0 {
		return
	}
	replica := candidates[rng.IntN(len(candidates))]
	localStart := replica.View.Start()
	offset := localStart + record.Offset(rng.Int64N(int64(replica.HighWatermark-localStart)))
	region, original := storedBatch(replica.View, offset)
	if original == nil {
		return
	}
	pos := region.Pos + rng.Int64N(region.Len)
	flipped := m.DiskAt(replica.Dir).FlipBit(region.File.Name(), pos, 0)
	if !flipped {
		return
	}
	e.Count("silent corruption")
	defer e.allowCorruption(m.NodeID(), replica.Log)()

	isIntact := func() bool {
		if !m.Serving() {
			return false
		}
		_, current := storedBatch(m.View(replica.Log), offset)
		return bytes.Equal(current, original)
	}
	found, offline := awaitScrub(e, m, replica.Log)
	switch {
	case e.Failed():
	case !found && !offline && !isIntact(): // another reader may have had it repaired, or had copied it already
		e.Check.Violate("the scrub finds corruption", "%s: %s at %d", m.Name, region.File.Name(), pos)
	case len(partitionOf(e, replica).Replicas) == 1:
		if found && offline {
			e.Check.Violate("the scrub leaves a sole replica in service", "%s: %s", m.Name, region.File.Name())
		}
		m.DiskAt(replica.Dir).FlipBit(region.File.Name(), pos, 0) // restores the bit, since no replica can
		if offline {
			m.Kill()
			e.AwaitConvergence()
		}
	default:
		repaired := e.RunUntil(scrubLimit, e.RateLimited(isIntact))
		if !repaired && !e.Failed() {
			e.Check.Violate("the scrub repairs a replica", "%s: %s at %d", m.Name, region.File.Name(), pos)
		}
		e.AwaitConvergence()
	}
}

// awaitScrub waits until a node's scrub has found corruption, or one process has ended two passes, since the first may
// be past the batch already. It also returns when the log goes offline, because another reader has found it first.
func awaitScrub(e *env, m *cluster.Machine, id storage.LogID) (found, offline bool) {
	generation, before := m.Generation, m.Node.Table().Stats
	e.RunUntil(scrubLimit, func() bool {
		if !m.Serving() {
			return false
		}
		if m.Generation != generation { // the counters start again
			generation, before = m.Generation, partition.Stats{}
		}
		table := m.Node.Table()
		replica, _ := table.Summary(id)
		found, offline = table.Stats.ScrubCorruptions > before.ScrubCorruptions, replica.Corruption != nil
		return found || offline || table.Stats.ScrubPasses >= before.ScrubPasses+2
	})
	return found, offline
}

// corruptibleReplicas returns the status of a node's intact replicas of the main topic that hold committed records.
func corruptibleReplicas(table *partition.Table) (candidates []partition.Summary) {
	table.Summaries(func(replica partition.Summary) {
		if replica.Topic == cluster.MainTopic && replica.Corruption == nil && replica.View.Start() < replica.HighWatermark {
			candidates = append(candidates, replica)
		}
	})
	return candidates
}

// allowCorruption lets a node find corruption in a log of the main topic, until the returned function is called.
func (e *env) allowCorruption(node metadata.NodeID, id storage.LogID) (revoke func()) {
	scope := exempt.Scope{Node: node, Partition: history.Partition{Topic: cluster.MainTopic, Index: id.Partition}}
	e.Exempt.Grant(exempt.CorruptFile, scope)
	e.Exempt.Grant(exempt.CorruptResponse, scope)
	return func() { e.Exempt.Revoke(node, exempt.CorruptFile, exempt.CorruptResponse) }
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
