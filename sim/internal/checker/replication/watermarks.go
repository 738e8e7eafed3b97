package replication

import (
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file checks that replicas save their high watermarks. That a recovered one covers only committed records follows
// from observeHighWatermark. saves.go checks that they are saved in time.

const checkWatermarkSurvives = "a saved high watermark survives a crash"

// watermarkState is what a replica's disk must know of its high watermark.
type watermarkState struct {
	required bool          // the log must have one, since one was synced
	durable  record.Offset // the last one that was synced, or lower
}

func (w watermarkState) isKeptBy(log *storage.RecoveredLog) bool {
	return !w.required || log.HasWatermark && log.Watermark >= min(w.durable, log.View.End())
}

// watermarksOf returns the watermarks that a job saves, and whether it syncs them.
func watermarksOf(j job.Job) (watermarks []storage.Watermark, synced bool) {
	switch j := j.(type) {
	case job.Append:
		return j.Watermarks, !j.PageCache
	case job.SaveWatermarks:
		return j.Watermarks, !j.PageCache
	}
	return nil, false
}

// checkSubmittedWatermarks checks that a synced append is not submitted without its log's current high watermark.
func (c *jobChecker) checkSubmittedWatermarks(node *nodeState, j job.Job) {
	watermarks, synced := watermarksOf(j)
	for _, w := range watermarks {
		replica := node.replica(w.Log)
		replica.process.lastWatermark = new(w.Offset)
	}
	if a, ok := j.(job.Append); ok && synced {
		replica := node.replica(a.Log)
		if saved := replica.process.lastWatermark; saved != nil && *saved < min(replica.last.highWatermark, replica.log.end()) {
			c.Violate("an append carries the high watermark", "%s on node %d: %d is saved, want %d",
				replica.name(), node.id, *saved, replica.last.highWatermark)
		}
	}
}

func (c *jobChecker) noteSavedWatermarks(node *nodeState, result job.Result) {
	watermarks, synced := watermarksOf(result.Job)
	if result.Err != nil || result.Unsynced || !synced {
		return
	}
	for _, w := range watermarks {
		replica := node.replica(w.Log)
		if replica.dir == result.Dir && !replica.process.corrupt && w.Offset <= replica.log.end() {
			replica.watermark.durable = w.Offset
			replica.watermark.required = replica.watermark.required || w.Offset > 0
		}
	}
}

// checkRecoveredWatermark compares the watermark of a recovered log with the last one that was synced.
func (c *recoveryChecker) checkRecoveredWatermark(replica *replicaState, log *storage.RecoveredLog) {
	want, node := replica.watermark, replica.node
	mayBeSalvaged := node.volumeWasHidden || c.Exempt.Excuses(exempt.Node(node.id), exempt.CorruptFile, exempt.AlteredFiles)
	if !want.isKeptBy(log) && !mayBeSalvaged {
		c.Violate(checkWatermarkSurvives, "%s on node %d: recovered %d (saved: %t), want %d",
			replica.name(), node.id, log.Watermark, log.HasWatermark, want.durable)
	}
	replica.watermark = watermarkState{required: log.HasWatermark, durable: log.Watermark}
}

// KnowsHighWatermark reports whether a replica has saved its high watermark, so that a crash does not leave it in doubt.
func (c *clusterModel) KnowsHighWatermark(nodeIndex int, id storage.LogID) bool {
	return c.nodes[nodeIndex].replica(id).watermark.required
}
