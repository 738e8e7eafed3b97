package scenario

import (
	"bytes"
	"math/rand/v2"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// scatteredCorruption damages every replica of a partition in a different batch, so that none
// could be copied whole. Each must get its bytes back, without an operator.
func scatteredCorruption(e *env) {
	// Only the scrub, the nodes' background verification of their logs, finds the damage. The cluster must be intact
	// otherwise.
	if e.Config.Scrub.BytesPerSecond == 0 || e.Failed() || e.LivenessWaived() || e.AnyCorrupted() || !e.AllServing() {
		return
	}
	image := e.Check.Newest()
	rng := e.Kernel.Stream("scattered corruption")
	topic, ok := image.Topic(cluster.MainTopic)
	if !ok || !e.selects(swarm.ScatteredCorruption, !e.shouldSkip("scattered corruption")) {
		return
	}
	id := storage.LogID{Topic: topic.ID, Partition: rng.Int32N(topic.Partitions)}
	state, _ := image.Partition(id.Topic, id.Partition)

	// Choose among the batches that every replica still has. Each replica needs a batch of its own.
	start := record.Offset(0)
	for _, n := range state.Replicas {
		start = max(start, e.Machine(n).View(id).Start())
	}
	originals := storedBatches(e.Machine(state.Replicas[0]).View(id), start)
	if len(state.Replicas) < 2 || len(originals) < len(state.Replicas) || !e.runs(swarm.ScatteredCorruption, true) {
		return
	}
	e.Count("scattered corruption")
	for i, batchIndex := range rng.Perm(len(originals))[:len(state.Replicas)] {
		defer e.allowCorruption(state.Replicas[i], id)()
		damageBatch(e.Machine(state.Replicas[i]), id, originals[batchIndex].BaseOffset(), rng)
	}

	incomplete := func(n metadata.NodeID) bool { return awaitsRepair(e.Machine(n), id, originals) }
	repaired := e.RunUntil(scrubLimit, e.RateLimited(func() bool { return !slices.ContainsFunc(state.Replicas, incomplete) }))
	if !repaired && !e.Failed() {
		e.Check.Violate("replicas damaged in different places make a whole log", "%s-%d on node %d",
			cluster.MainTopic, id.Partition, state.Replicas[slices.IndexFunc(state.Replicas, incomplete)])
	}
	e.AwaitConvergence()
}

// awaitsRepair reports whether a replica is down, is still being repaired or differs from the original batches.
func awaitsRepair(m *cluster.Machine, id storage.LogID, originals []record.Batch) bool {
	if m.Node == nil {
		return true
	}
	replica, _ := m.Node.Table().Summary(id)
	return replica.Repairing || slices.ContainsFunc(originals, func(b record.Batch) bool {
		_, stored := storedBatch(m.View(id), b.BaseOffset())
		return !bytes.Equal(stored, b)
	})
}

// storedBatches returns the batches of a log that begin at start or later, or nil if one cannot be read.
func storedBatches(v storage.View, start record.Offset) (batches []record.Batch) {
	for offset := start; offset < v.End(); {
		_, b := storedBatch(v, offset)
		if b == nil {
			return nil
		}
		offset = record.Batch(b).NextOffset()
		if record.Batch(b).BaseOffset() >= start {
			batches = append(batches, b)
		}
	}
	return batches
}

// damageBatch flips a bit of the batch at an offset.
func damageBatch(m *cluster.Machine, id storage.LogID, offset record.Offset, rng *rand.Rand) {
	if region, b := storedBatch(m.View(id), offset); b != nil {
		m.DiskOf(id).FlipBit(region.File.Name(), region.Pos+rng.Int64N(region.Len), uint(rng.IntN(8)))
	}
}
