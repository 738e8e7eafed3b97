package workload

// This file is the final check of retention and compaction, together called cleanup. It has two parts.
// First, await waits until every replica has removed all that its topic's settings require. Then scan reads
// each topic as a consumer, and compares the records and timestamp lookups with the checker's model of the
// log.

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const checkCleanupEnds = "retention and compaction catch up"

// finish checks, once faults and load have ended, that cleanup completes on every replica and that consumers
// are served the result. It applies only to runs with a short cleanup interval (CheckMillis) and a feature
// level that enables cleanup.
func (c *cleanupWorkload) finish() {
	s := c.s
	if s.LivenessWaived() || s.Config.Cleanup.CheckMillis == 0 || s.Check.Newest().FeatureLevel() < metadata.LevelCleanup {
		return
	}
	// After a clock fault a tombstone may not expire for hours, so do not wait for cleanup.
	if !s.Clocks.Reliable() {
		c.pending() // called for its audit of every replica
		return
	}
	c.await()
	// Force the compaction of what is still dirty, and wait again.
	for _, t := range c.load.Topics {
		s.request(nil, t.Alter(map[string]string{"max.compaction.lag.ms": "500"}))
	}
	s.AwaitConvergence()
	c.await()
	for _, t := range c.load.Topics {
		// Corruption (Rotten) and unclean elections may legitimately have lost records.
		if !s.LivenessWaived() && !s.Check.Rotten && !t.Unclean {
			c.scan(t)
		}
	}
}

// await waits until no cleanup is pending. With a small log.cleaner.dedupe.buffer.size, compaction needs
// many passes, so a timeout is a violation only if compaction has made no progress since the previous one.
// The violation also ends the loop, because the next Poll returns "" at once.
func (c *cleanupWorkload) await() {
	s := c.s
	for {
		before := c.cleaned()
		what := s.Poll(cluster.HealLimit, c.pending)
		if what == "" {
			return
		}
		if c.cleaned() <= before {
			s.Check.Violate(checkCleanupEnds, "%s", what)
		}
	}
}

// replicas calls f for every running replica of the topics with retention or compaction. It skips partitions
// without a leader.
func (c *cleanupWorkload) replicas(f func(name history.Partition, p *metadata.Partition, m *cluster.Machine, id storage.LogID)) {
	image := c.s.Check.Newest()
	for t := range image.Topics() {
		for p := range image.Partitions(t.ID) {
			for _, node := range p.Replicas {
				if m := c.s.Machines[node-1]; c.s.CleanupTopics[t.Name] && m.Node != nil && p.Leader != metadata.NoNode {
					f(history.Partition{Topic: t.Name, Index: p.Index}, p, m, storage.LogID{Topic: t.ID, Partition: p.Index})
				}
			}
		}
	}
}

// cleaned measures the progress of compaction. It sums, over the workload's replicas, the offset up to
// which each is compacted.
func (c *cleanupWorkload) cleaned() (sum record.Offset) {
	c.replicas(func(name history.Partition, _ *metadata.Partition, m *cluster.Machine, id storage.LogID) {
		if !metadata.IsInternal(name.Topic) { // those keep growing
			sum += m.View(id).Compaction().Clean
		}
	})
	return sum
}

// pending audits every replica against the checker's model of its log. It describes cleanup that some replica
// has yet to do, or returns "".
func (c *cleanupWorkload) pending() (what string) {
	checker := c.s.Check
	c.replicas(func(name history.Partition, p *metadata.Partition, m *cluster.Machine, id storage.LogID) {
		// The replica must have the same log start offset as its leader. Extent takes a machine's index,
		// which is its node id minus one.
		start, _, _ := checker.Extent(m.Index, id)
		if leaders, _, _ := checker.Extent(int(p.Leader)-1, id); start != leaders {
			what = fmt.Sprintf("replicas disagree on the log start: %s begins at %d on %s, at %d on its leader", name, start, m.Name, leaders)
		}
		if left := checker.PendingCleanup(m.Index, id, p.Leader == m.NodeID()); left != "" {
			what = fmt.Sprintf("%s; %s on %s", left, name, m.Name)
		}
	})
	return what
}

// scan reads a topic that no longer changes, and checks the whole of it against the model. It then compares
// timestamp lookups with what it has read.
func (c *cleanupWorkload) scan(t keyed.Topic) {
	s, p := c.s, t.Partition()
	epoch := func() record.LeaderEpoch {
		topic, _ := s.Check.Newest().Topic(t.Name)
		part, _ := s.Check.Newest().Partition(topic.ID, 0)
		return part.LeaderEpoch
	}
	// Give up if the leader changes. Another leader may have other records, and other segments for retention
	// by size.
	began := epoch()
	interrupted := func() bool { return s.LivenessWaived() || epoch() != began }
	model, read := s.Check.Model(p), cleanup.Replica{Fetched: true, Start: c.lookup(p, kafka.Earliest).Offset}
	for at, end := read.Start, c.lookup(p, kafka.Latest).Offset; at < end; {
		resp, ok := s.requestUntil(interrupted, &p, t.Fetch(at, 1<<20)).(*kmsg.FetchResponse)
		if !ok || interrupted() {
			return
		}
		for _, b := range c.load.Consume(p, at, resp.Topics[0].Partitions[0].RecordBatches) {
			stored, _ := model.Verify(b) // Consume has checked it
			read.Batches, at = append(read.Batches, stored), b.NextOffset()
		}
	}
	c.report(p, model.Audit(&read, 0)) // 0: a consumer does not know the clean offset
	rng := s.Kernel.Stream("scan " + t.Name)
	loadBegan := cluster.WallTime(s.LoadStart)
	// Look up the greatest timestamp, the first record, and a random time of the load phase.
	for _, target := range []record.Timestamp{kafka.Greatest, 0, loadBegan + record.Timestamp(rng.Int64N(s.Config.DurationMillis))} {
		if got, want := c.lookup(p, target), read.Lookup(target); got != want && !interrupted() {
			s.Check.Violate(cleanup.CheckLookup, "a lookup differs: %s, target %d gives %+v, want %+v", p, target, got, want)
		}
	}
	s.Count("cleanup: final scan")
}

// lookup sends ListOffsets without a leader epoch. It returns the zero value if the request is given up.
func (c *cleanupWorkload) lookup(p history.Partition, target record.Timestamp) cleanup.Found {
	resp, ok := c.s.request(&p, kafka.ListOffset(p, target, -1)).(*kmsg.ListOffsetsResponse)
	if !ok {
		return cleanup.Found{}
	}
	got := resp.Topics[0].Partitions[0]
	return cleanup.Found{Offset: record.Offset(got.Offset), Timestamp: record.Timestamp(got.Timestamp)}
}
