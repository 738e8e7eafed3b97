package replication

import (
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file connects the checker to the cleanup model (cleanup.Log), which is all that "model" means here.
// A partition has one if its topic has retention or compaction. Any other must never lose a record to them.
//
// Replicas compact independently, so they may store the same batch in different forms. The model verifies
// each form and maps it to its originals, which are the batches as their leader appended them. The
// replication checks then use the originals, and so need not know about compaction. The model also checks
// each decision of retention, and the segment files after each rewrite (audit).

// checkLevel names the check that retention and compaction wait for the cluster feature level that
// introduces them.
const checkLevel = "nothing expires before the upgrade"

// Host gives the checker what only the simulator knows. Nodes are numbered from 0.
type Host struct {
	// Modelled reports whether a topic is subject to retention or compaction.
	Modelled func(topic string) bool
	// Replicated, if set, gets each batch of a modelled topic that a high watermark passes.
	Replicated func(history.Partition, *cleanup.Batch)
	// ReserveBytes is pawl.disk.reserve.bytes.
	ReserveBytes int64
	// ProducerExpiryMillis is set if producer ids can expire within the run. Each replica
	// expires them by its own clock, so their producer states are not comparable.
	ProducerExpiryMillis int64
	// Clock bounds the time by which a correct node expires data.
	Clock cleanup.Clock
	// Level is the feature level as a running node knows it now.
	Level func(node int) metadata.FeatureLevel
	// View is a running node's current view of a log.
	View func(node int, id storage.LogID) storage.View
	// TopicConfig is a topic's configuration as a running node knows it now.
	TopicConfig func(node int, id metadata.TopicID) metadata.TopicConfig
	// ReadFile returns a file's content without a call to the node's disk.
	ReadFile func(node int, name string) []byte

	// A host whose nodes have several disks must set the following.

	// ReadFileIn replaces ReadFile.
	ReadFileIn func(node int, dir job.Dir, name string) []byte
	// AssignedDir is the disk that an image assigns to a replica, unless it is gone.
	AssignedDir func(node int, image metadata.Image, id storage.LogID) (job.Dir, bool)
	// Image is a running node's metadata.
	Image func(node int) metadata.Image
}

// Model returns the retention and compaction model of a partition, or nil if it has none.
func (c *Checker) Model(p history.Partition) *cleanup.Log { return c.model(c.names[p]) }

// model is Model for a log id. It creates the model on first use, and tells it whether the partition has
// had an unclean election.
func (c *Checker) model(id storage.LogID) *cleanup.Log {
	if !c.modelled[id.Topic] {
		return nil
	}
	t := c.partition(id)
	if t.model == nil {
		t.model = cleanup.New(c.Host.Clock)
	}
	t.model.Diverged = len(t.eras) > 1
	return t.model
}

// producerMayHaveExpired reports whether a producer's batches at two offsets were appended far enough
// apart for the leader to have forgotten it in between. Nine tenths of the expiry time are enough,
// because the leader's clock may run fast.
func (c *Checker) producerMayHaveExpired(p history.Partition, earlier, later record.Offset) bool {
	m, expiry := c.Model(p), c.Host.ProducerExpiryMillis
	return m != nil && expiry > 0 && m.MillisBetween(earlier, later) >= expiry*9/10
}

// report records a failure of the model's checks, if there is one.
func (c *Checker) report(n *node, id storage.LogID, f *cleanup.Failure) {
	if f != nil {
		c.Violate(f.Check, "%s; %s on node %d", f.Text, n.replica(id).name(id), n.id)
	}
}

// misplaced reports whether b failed verification only because a fault has corrupted its base offset or
// leader epoch. The CRC covers neither, so the node could not have detected that.
func (c *Checker) misplaced(id storage.LogID, b record.Batch) bool {
	return slices.ContainsFunc(c.Changed, func(file string) bool { return isLogFile(file, id) }) && c.model(id).Misplaced(b)
}

// originals returns the batches of an append as their leaders wrote them. A follower may have fetched
// compacted versions, in which case rewritten is true. It also verifies each fetched batch against the
// model, and returns one that fails as it is.
func (c *Checker) originals(n *node, j job.Append) (batches []record.Batch, rewritten bool) {
	m := c.model(j.Log)
	if m == nil || !j.Fetched {
		return j.Batches, false
	}
	for _, b := range j.Batches {
		s, f := m.Verify(b)
		if f != nil {
			if !c.misplaced(j.Log, b) {
				c.report(n, j.Log, f)
			}
			batches = append(batches, b)
			continue
		}
		for _, original := range s.Originals {
			batches = append(batches, original.Bytes)
		}
		rewritten = rewritten || s.Rewritten
	}
	return batches, rewritten
}

// isData reports whether a batch is not a transaction marker.
func isData(b record.Batch) bool { return !b.Control() }

// appending checks an append that a node has submitted, and records it as in flight. A leader's batches,
// which are those that were not fetched, also become originals in the cleanup model.
func (c *Checker) appending(n *node, j job.Append) {
	l := n.replica(j.Log)
	// Once a disk's free space is below the reserve, a leader may append only transaction markers and
	// records of internal topics.
	if n.dirs[l.dir].full && !j.Fetched && l.topic != "" && !metadata.IsInternal(l.topic) && slices.ContainsFunc(j.Batches, isData) {
		c.Violate("produce requests leave the disk reserve alone", "a full disk takes client data: %s on node %d", l.name(j.Log), n.id)
	}
	if m := c.model(j.Log); m != nil && !j.Fetched {
		for _, b := range j.Batches {
			c.report(n, j.Log, m.Append(b))
		}
	}
	var rewritten bool
	j.Batches, rewritten = c.originals(n, j)
	l.log.compacted = l.log.compacted || rewritten
	l.log.submitted(j.Batches, j.PageCache)
	c.recordGroupRecords(&l.log, j)
	c.partition(j.Log).remember(l.log.inFlight[len(l.log.inFlight)-len(j.Batches):], false)
}

// servedModelled is Served for a partition with a model.
func (c *Checker) servedModelled(p history.Partition, b record.Batch) bool {
	s, f := c.Model(p).Verify(b)
	if f != nil {
		if !c.misplaced(c.names[p], b) {
			c.Violate(f.Check, "%s; %s as served", f.Text, p)
		}
		return false
	}
	for _, original := range s.Originals {
		base := original.Bytes.BaseOffset()
		c.checkObserved("served", p, base, identify(original.Bytes, base))
	}
	return true
}

// requireLevel checks that a node does not submit the retention or compaction job j before the cluster has
// reached metadata.LevelCleanup.
func (c *Checker) requireLevel(n *node, j job.Job) {
	if c.Host.Level(n.index()) < metadata.LevelCleanup {
		c.Violate(checkLevel, "a job at the base level: node %d submits %v", n.id, j)
	}
}

// expiring checks a job that raises a log start offset. Up to the model's Deletable offset that is always
// allowed. Beyond it no client has asked for the deletion, so the topic's retention settings must justify
// it.
func (c *Checker) expiring(n *node, j job.RaiseStart) {
	m := c.model(j.Log)
	if m == nil || j.Start <= m.Deletable {
		return
	}
	c.requireLevel(n, j)
	view, retainedBytes := c.Host.View(n.index(), j.Log), int64(0)
	if c.spaceWasLow { // otherwise only whole segments expire by size
		retainedBytes = c.bytesFrom(n, j.Log, view, j.Start)
	}
	c.report(n, j.Log, m.Expire(j.Start, c.Host.TopicConfig(n.index(), j.Log.Topic), view, retainedBytes))
}

// reserveChangeBytes is the most that a workload adds to the disk reserve.
const reserveChangeBytes = 2000

// bytesFrom returns the size of a log from an offset on. For the segment that contains the offset, it
// reads the file and subtracts the batches that end at or before the offset.
func (c *Checker) bytesFrom(n *node, id storage.LogID, view storage.View, offset record.Offset) (size int64) {
	files := view.Files()
	for i, s := range slices.Collect(view.Segments()) {
		if s.Next <= offset {
			continue
		}
		if size += s.Bytes; s.Base >= offset {
			continue
		}
		for b, rest, err := record.Cut(c.readFile(n, id, files[i])); err == nil && b.NextOffset() <= offset; b, rest, err = record.Cut(rest) {
			size -= int64(len(b))
		}
	}
	return size
}

// compacting checks that a Compact or Swap job belongs to a compacted topic. A Compact job with a plan
// begins a new compaction pass, which is recorded in the model.
func (c *Checker) compacting(n *node, id storage.LogID, j job.Job) {
	c.requireLevel(n, j)
	m, config := c.model(id), c.Host.TopicConfig(n.index(), id.Topic)
	if m == nil || !config.Compact {
		c.Violate(cleanup.CheckPolicy, "cleanup.policy does not include compact: %s on node %d: %v", n.replica(id).name(id), n.id, j)
		return
	}
	if step, ok := j.(job.Compact); ok && step.Plan != nil {
		m.Compacting(config)
		t := c.partition(id)
		t.compactedAt = max(t.compactedAt, n.replica(id).logEnd)
	}
}

// audit reads the segment files in a replica's view, checks them against the model, and returns their
// content. It returns nil if there is no model, or if a file holds an invalid batch. The model may then
// miss a removal that the files would have shown, so audit sets its Unobserved flag, which relaxes later
// checks.
func (c *Checker) audit(n *node, id storage.LogID, view storage.View) *cleanup.Replica {
	m, l := c.model(id), n.replica(id)
	if m == nil {
		return nil
	}
	replica := &cleanup.Replica{Start: view.Start()}
	segments := slices.Collect(view.Segments())
	for i, name := range view.Files() {
		data, size := c.readFile(n, id, name), segments[i].Bytes
		for size > 0 {
			b, rest, err := record.Cut(data)
			if err != nil {
				// The file does not hold what the view says. That is excused if a pending truncation,
				// start change or deletion may already have changed it, or if a fault may have destroyed
				// its bytes.
				if m.Unobserved = true; len(l.truncations)+len(l.log.pendingStarts) == 0 && !l.deleting && !n.dirs[l.dir].unsynced && !c.Rotten && !n.altered {
					c.Violate(cleanup.CheckUnchanged, "a segment is corrupt: %s on node %d: %v", name, n.id, err)
				}
				return nil
			}
			s, f := m.Verify(b)
			if f != nil {
				if m.Unobserved = true; !c.misplaced(id, b) {
					c.report(n, id, f)
				}
				return nil
			}
			l.log.compacted = l.log.compacted || s.Rewritten
			replica.Batches, data, size = append(replica.Batches, s), rest, size-int64(len(b))
		}
	}
	c.report(n, id, m.Audit(replica, view.Compaction().Clean))
	return replica
}

// swapped checks a log in which a compaction, a split or a repair has replaced segments. Its start and
// end offsets must be unchanged, and its files must match the model.
func (c *Checker) swapped(n *node, id storage.LogID, view storage.View) {
	if l := n.replica(id); view.Start() != l.log.start || view.End() != l.log.end() {
		c.Violate("compaction keeps the offsets of a log", "%s on node %d: [%d, %d) became [%d, %d)", l.name(id), n.id, l.log.start, l.log.end(), view.Start(), view.End())
	}
	c.audit(n, id, view)
}

// PendingCleanup audits a running node's replica of an idle partition, and describes
// what retention or compaction has yet to do there. It returns "" if nothing is left.
func (c *Checker) PendingCleanup(node int, id storage.LogID, leads bool) string {
	view, config := c.Host.View(node, id), c.Host.TopicConfig(node, id.Topic)
	if what := cleanup.PendingRetention(view, config); leads && what != "" {
		return what
	}
	replica := c.audit(c.nodes[node], id, view)
	switch {
	case replica == nil || !config.Compact:
		return ""
	// Without max.compaction.lag.ms, compaction only has to keep the dirty ratio low.
	case config.MaxCompactionLagMillis == math.MaxInt64:
		return cleanup.PendingByRatio(view, config)
	}
	return replica.PendingCompaction()
}
