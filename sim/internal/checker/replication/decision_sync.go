package replication

// This file derives from a topic's configuration what its disk jobs must guarantee. The models of the logs take a job's
// own word for whether it syncs, which these rules justify.

import (
	"slices"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

const (
	checkNameAppendSync    = "an append syncs as its topic requires"
	checkNameWatermarkSync = "a high watermark is saved as its topic requires"
)

// syncEvidence is what a replica's process may leave unsynced.
type syncEvidence struct {
	// allowed is set once its topic has had pawl.flush=os. A job that waits is submitted under later settings.
	allowed bool
	records int64 // appended without a sync since the last append with one
}

// noteFlushSetting records the present pawl.flush of a replica's topic.
func (c *DecisionChecker) noteFlushSetting(replica *replicaState) {
	if s := &replica.process.sync; !s.allowed {
		s.allowed = c.Host.TopicConfig(replica.node.index(), replica.id.Topic).PageCache
	}
}

// checkAppendSync checks that an append is left in the page cache only as pawl.flush, flush.ms and flush.messages permit.
// A synced one of a replicated partition must leave its log with a high watermark.
func (c *DecisionChecker) checkAppendSync(replica *replicaState, dir job.Dir, j job.Append) {
	node, s := replica.node, &replica.process.sync
	image := c.Host.Image(node.index())
	p, exists := image.Partition(j.Log.Topic, j.Log.Partition)
	if !exists {
		return
	}
	// A move may hold a job back, and a step that applies metadata may have made it under earlier settings.
	mayBeOlder := replica.move.completed || image.Offset() != c.meta.Offset(node.index())
	if !j.PageCache {
		s.records = 0
		recovered := node.recoveredLogs[logInDir{dir, j.Log}]
		hasWatermark := recovered != nil && recovered.HasWatermark || replica.process.lastWatermark != nil || carriesWatermark(j)
		if len(p.Replicas) > 1 && isAssigned(p, node) && !hasWatermark && !mayBeOlder {
			c.Violate(checkNameWatermarkSync, "a replicated log has none: %s on node %d: %v", replica.name(), node.id, j)
		}
		return
	}
	s.records += int64(j.Batches[len(j.Batches)-1].NextOffset() - j.Batches[0].BaseOffset())
	config := c.Host.TopicConfig(node.index(), j.Log.Topic)
	mustSync := !config.PageCache || config.FlushMillis == 0 || s.records >= config.FlushMessages
	if mustSync && !(mayBeOlder && (s.allowed || config.PageCache)) {
		c.Violate(checkNameAppendSync, "%s on node %d leaves %d records unsynced: pawl.flush=os is %t, flush.ms %d and flush.messages %d",
			replica.name(), node.id, s.records, config.PageCache, config.FlushMillis, config.FlushMessages)
	}
}

func carriesWatermark(j job.Append) bool {
	return slices.ContainsFunc(j.Watermarks, func(w storage.Watermark) bool { return w.Log == j.Log })
}

// checkWatermarkSync checks that a job leaves in the page cache only the high watermarks of topics with pawl.flush=os.
func (c *DecisionChecker) checkWatermarkSync(node *nodeState, j job.Job) {
	watermarks, synced := watermarksOf(j)
	if synced {
		return
	}
	for _, w := range watermarks {
		replica := node.replica(w.Log)
		c.noteFlushSetting(replica)
		if _, exists := c.Host.Image(node.index()).TopicByID(w.Log.Topic); exists && !replica.process.sync.allowed {
			c.Violate(checkNameWatermarkSync, "it is not synced: %s on node %d: %v", replica.name(), node.id, j)
		}
	}
}
