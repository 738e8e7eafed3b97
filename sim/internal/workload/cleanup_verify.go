package workload

// This file is the final check of retention and compaction, together called cleanup. It has two parts. First,
// awaitCleanup waits until every replica has removed all that its topic's settings require. Then verifyByConsuming
// reads each topic, and compares the records and timestamp lookups with the checker's model of the log.
//
// Both parts are given up once liveness is waived, which means that the run has already failed, or that faults have
// destroyed more than the cluster can repair.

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

// verify checks, once faults and load have ended, that cleanup completes on every replica and that consumers
// are served the result. It applies only to runs with a short cleanup interval (CheckMillis) and a feature
// level that enables cleanup.
func (c *cleanupWorkload) verify() {
	s := c.set
	if s.LivenessWaived() || s.Config.Cleanup.CheckMillis == 0 {
		return
	}
	// After a clock fault a tombstone may not expire for hours, so do not wait for cleanup.
	if !s.Clocks.Reliable() {
		c.auditReplicas()
		return
	}
	c.awaitCleanup()
	// Force the compaction of what is still dirty, and wait again.
	for _, t := range c.load.Topics {
		s.command(t.AlterConfigsRequest(map[string]string{"max.compaction.lag.ms": "500"}))
	}
	s.AwaitConvergence()
	c.awaitCleanup()
	for _, t := range c.load.Topics {
		if !s.LivenessWaived() && !t.MayLoseRecords() {
			c.verifyByConsuming(t)
		}
	}
}

// awaitCleanup waits until no cleanup is pending. With a small log.cleaner.dedupe.buffer.size a pass of compaction may
// advance by only one record, so the group stops committing offsets meanwhile.
func (c *cleanupWorkload) awaitCleanup() {
	s := c.set
	if s.Group != nil {
		for _, m := range s.Group.Members {
			m.StopConsuming()
			defer m.ResumeConsuming()
		}
	}
	pass := cluster.Millis(s.Config.Cleanup.CheckMillis) + cluster.SettleTime
	if err := s.pollBacklog(cluster.HealLimit, pass, c.dirtyRecords, c.auditReplicas); err != nil {
		s.Check.Violate(checkCleanupEnds, "%v", err)
	}
}

// forEachReplica calls f for every running replica of the topics with retention or compaction. It skips partitions
// without a leader.
func (c *cleanupWorkload) forEachReplica(f func(name history.Partition, p *metadata.Partition, m *cluster.Machine, id storage.LogID)) {
	image := c.set.Check.Newest()
	for t := range image.Topics() {
		for p := range image.Partitions(t.ID) {
			for _, node := range p.Replicas {
				m := c.set.Machines[node-1]
				if c.set.CleanupTopics[t.Name] && m.Node != nil && p.Leader != metadata.NoNode {
					f(history.Partition{Topic: t.Name, Index: p.Index}, p, m, storage.LogID{Topic: t.ID, Partition: p.Index})
				}
			}
		}
	}
}

// dirtyRecords counts the offsets of all replicas that are not compacted.
func (c *cleanupWorkload) dirtyRecords() (count int64) {
	c.forEachReplica(func(_ history.Partition, _ *metadata.Partition, m *cluster.Machine, id storage.LogID) {
		view := m.View(id)
		count += int64(view.End() - max(view.Start(), view.Compaction().Clean))
	})
	return count
}

// auditReplicas audits every replica against the checker's model of its log. It describes cleanup that some replica has
// yet to do, or returns "".
func (c *cleanupWorkload) auditReplicas() (pending string) {
	checker := c.set.Check
	c.forEachReplica(func(name history.Partition, p *metadata.Partition, m *cluster.Machine, id storage.LogID) {
		start := checker.LogStart(m.Index, id)
		if leaderStart := checker.LogStart(int(p.Leader)-1, id); start != leaderStart {
			pending = fmt.Sprintf("replicas disagree on the log start: %s begins at %d on %s, at %d on its leader",
				name, start, m.Name, leaderStart)
		}
		if remaining := checker.PendingCleanup(m.Index, id, p.Leader == m.NodeID()); remaining != "" {
			pending = fmt.Sprintf("%s; %s on %s", remaining, name, m.Name)
		}
	})
	return pending
}

// verifyByConsuming reads a topic that no longer changes, and checks the whole of it against the model. It then
// compares timestamp lookups with what it has read.
func (c *cleanupWorkload) verifyByConsuming(t keyed.Topic) {
	s := c.set
	p := t.Partition()
	topic, _ := s.Check.Newest().Topic(t.Name)
	epoch := func() record.LeaderEpoch {
		part, _ := s.Check.Newest().Partition(topic.ID, 0)
		return part.LeaderEpoch
	}
	firstEpoch := epoch()
	remoteStart := func(image metadata.Image) record.Offset {
		if remote := image.RemoteLog(topic.ID, 0); remote != nil {
			return remote.Start
		}
		return 0
	}
	knownStart := remoteStart(s.Check.Newest()) // to every node, before the scan
	for _, m := range s.Machines {
		if m.Node != nil {
			knownStart = min(knownStart, remoteStart(m.Node.Image()))
		}
	}
	model := s.Check.Model(p)
	fetched := cleanup.Replica{Fetched: true, Start: c.listOffset(p, kafka.EarliestTimestamp).Offset}
	// Another leader may have other records, and other segments for retention by size. Objects may still expire,
	// because awaitCleanup watches only the disks.
	interrupted := func() bool {
		return s.LivenessWaived() || epoch() != firstEpoch || remoteStart(s.Check.Newest()) > max(knownStart, fetched.Start)
	}
	end := c.listOffset(p, kafka.LatestTimestamp).Offset
	servedAt := s.Kernel.Now() // when a fetch last returned records
	for offset := fetched.Start; offset < end; {
		if s.Kernel.Now().Sub(servedAt) > cluster.HealLimit { // responses are empty while the object store is read
			s.LivenessFailure = fmt.Sprintf("fetches of %s at offset %d return no records", p, offset)
		}
		resp, err := s.request(interrupted, kafka.LeaderOf(p), kafka.FetchRequest(p, offset, 1<<20))
		if err != nil || interrupted() {
			return
		}
		for _, b := range c.load.Consume(p, offset, kafka.FetchedPartition(resp).RecordBatches) {
			stored, _ := model.Verify(b) // Consume has checked it
			fetched.Batches = append(fetched.Batches, stored)
			offset, servedAt = b.NextOffset(), s.Kernel.Now()
		}
	}
	c.reportFailure(p, model.Audit(&fetched, 0)) // 0: a consumer cannot know how far the log is compacted
	c.verifyLookups(p, &fetched, interrupted)
	s.Count("cleanup: final scan")
}

// verifyLookups compares timestamp lookups with the fetched records, unless interrupted says that those are outdated.
func (c *cleanupWorkload) verifyLookups(p history.Partition, fetched *cleanup.Replica, interrupted func() bool) {
	s := c.set
	rng := s.Kernel.Stream("scan " + p.Topic)
	loadBegan := cluster.WallTime(s.LoadStart)
	// Look up the greatest timestamp by name and by value, the first record, and a random time of the load phase.
	duringLoad := loadBegan + record.Timestamp(rng.Int64N(s.Config.DurationMillis))
	greatest := max(fetched.Lookup(kafka.MaxTimestamp).Timestamp, 0)
	for _, target := range []record.Timestamp{kafka.MaxTimestamp, greatest, 0, duringLoad} {
		got := c.listOffset(p, target)
		want := fetched.Lookup(target)
		if got != want && !interrupted() {
			s.Check.Violate(cleanup.CheckLookup, "a lookup differs: %s, target %d gives %+v, want %+v", p, target, got, want)
		}
	}
}

// listOffset sends ListOffsets without a leader epoch. It returns the zero value if the request is given up.
func (c *cleanupWorkload) listOffset(p history.Partition, target record.Timestamp) cleanup.LookupResult {
	resp, err := c.set.request(c.set.LivenessWaived, kafka.LeaderOf(p), kafka.ListOffsetsRequest(p, target, -1))
	if err != nil {
		return cleanup.LookupResult{}
	}
	got := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	return cleanup.LookupResult{Offset: record.Offset(got.Offset), Timestamp: record.Timestamp(got.Timestamp)}
}
