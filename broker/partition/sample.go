package partition

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file fills in the partitions' part of a telemetry.Sample, the snapshot of a node's metrics.

// counters holds what a telemetry.Sample needs beyond Stats.
type counters struct {
	traffic  telemetry.Traffic
	replicas telemetry.Replicas
}

// countProduce counts one partition of a produce request. p is nil if it is not local.
func (c *counters) countProduce(p *Partition) {
	c.traffic.Produces++
	if p != nil {
		p.topic.traffic.Produces++
	}
}

// countProduceError counts a produce error. tp is nil if the topic has no local replica.
func (c *counters) countProduceError(tp *topic, code int16) {
	if !isFailure(code) {
		return
	}
	c.traffic.FailedProduces++
	if tp != nil {
		tp.traffic.FailedProduces++
	}
}

// countFetch counts one partition of a fetch response. p is nil if it is not local.
func (c *counters) countFetch(p *Partition, code int16) {
	c.traffic.Fetches++
	if p != nil {
		p.topic.traffic.Fetches++
	}
	if code == wire.CodeNone || !isFailure(code) {
		return
	}
	c.traffic.FailedFetches++
	if p != nil {
		p.topic.traffic.FailedFetches++
	}
}

// isFailure is false for the errors that only tell a client to refresh its metadata or
// its position.
func isFailure(code int16) bool {
	switch code {
	case kerr.UnknownTopicOrPartition.Code, kerr.UnknownTopicID.Code, kerr.NotLeaderForPartition.Code,
		kerr.FencedLeaderEpoch.Code, kerr.UnknownLeaderEpoch.Code, kerr.OffsetOutOfRange.Code, kerr.OffsetNotAvailable.Code:
		return false
	}
	return true
}

// countAssignment counts the election or the ISR changes in a partition's next state, if this broker is its leader.
// It also updates p.leaderISRSize, which is 0 while another broker leads.
func (c *counters) countAssignment(p *Partition, next *metadata.Partition, self metadata.NodeID) {
	before := int64(p.leaderISRSize)
	p.leaderISRSize = 0
	if next.Leader != self {
		return
	}
	p.leaderISRSize = int16(len(next.ISR))
	after := int64(len(next.ISR))
	switch {
	case before > 0: // this broker was already the leader
		c.replicas.ISRExpands += max(0, after-before)
		c.replicas.ISRShrinks += max(0, before-after)
	case next.Recovering: // the leader has won an unclean election
		c.replicas.Elections++
		c.replicas.UncleanElections++
	case next.LeaderEpoch > 0: // epoch 0 is a partition's creation, which is not an election
		c.replicas.Elections++
	}
}

// Sample adds the state of the local replicas and of the disk to s.
func (t *Table) Sample(s *telemetry.Sample, detail telemetry.Detail) {
	s.Traffic, s.Replicas = t.counters.traffic, t.counters.replicas
	s.Traffic.RecordsIn = t.Stats.RecordsIn
	s.Traffic.BytesIn = t.Stats.BytesIn
	s.Traffic.BytesOut = t.Stats.BytesOut
	s.Replicas.ReplicatedBytesIn = t.Stats.ReplicatedBytes
	s.Replicas.ReplicatedBytesOut = t.Stats.ReplicatedBytesOut
	s.Cleaner = telemetry.Cleaner{Running: t.cleaner.jobInFlight, Compactions: t.Stats.Compactions, Failures: t.Stats.CompactionFailures}
	d := t.Disk()
	s.Disk.TotalBytes = d.TotalBytes
	s.Disk.FreeBytes = d.FreeBytes
	s.Disk.ReserveBytes = d.ReserveBytes
	s.Disk.Low, s.Disk.Full = d.Low, d.Full
	s.Dirs = make([]telemetry.Dir, len(t.dirs))
	for i, dir := range t.dirs {
		s.Dirs[i] = dir.sample()
	}
	// As in Kafka, a replica that is moving to a directory is a future replica there.
	for m := range t.mover.pendingMoves {
		s.Dirs[m.target.Index].FutureReplicas++
	}

	for _, tp := range t.topics { //pawl:unordered sums and a maximum
		for _, p := range tp.partitions {
			if p != nil {
				p.summarize(&s.Replicas)
				t.summarizeRemote(p, &s.Tiering)
				s.Dirs[p.dir].SizeBytes += p.view.Size()
			}
		}
	}
	for _, p := range t.isr.underReplicated {
		// As in Kafka, replicas that a reassignment is adding do not count.
		if state, ok := t.image.Partition(p.topic.ID, p.index); ok && len(state.ISR) < len(state.Replicas)-len(state.Adding) {
			s.Replicas.UnderReplicated++
		}
	}
	if detail&telemetry.WithPartitions != 0 {
		t.samplePartitions(s)
	}
}

// samplePartitions adds an entry for each topic and each local replica to s.
func (t *Table) samplePartitions(s *telemetry.Sample) {
	s.Topics = make([]telemetry.Topic, 0, len(t.topics))
	s.Partitions = make([]telemetry.Partition, 0, s.Replicas.Count)
	for _, tp := range t.sortedTopics() {
		topicSample := telemetry.Topic{Name: tp.Name, Traffic: tp.traffic}
		for _, p := range tp.partitions {
			if p != nil {
				part := p.sample()
				part.Remote = t.sampleRemote(p)
				topicSample.SizeBytes += part.SizeBytes
				s.Partitions = append(s.Partitions, part)
			}
		}
		s.Topics = append(s.Topics, topicSample)
	}
}

func (d *directory) sample() telemetry.Dir {
	s := telemetry.Dir{
		Path: d.Path, ID: d.ID, MetadataOnly: d.MetadataOnly, Replicas: d.Replicas, ReusableBytes: d.ReusableBytes(),
		TotalBytes: d.Space.Total(), FreeBytes: d.Space.Free(), ReserveBytes: d.Space.Reserve(), Low: d.Space.Low(), Full: d.Space.Full(),
	}
	if !d.Online() {
		s.Failure = d.Err.Error()
	}
	return s
}

// summarize adds the partition to the totals of the broker's replicas.
func (p *Partition) summarize(sum *telemetry.Replicas) {
	count := func(n *int, condition bool) {
		if condition {
			*n++
		}
	}
	r := &p.replica
	sum.Count++
	sum.SizeBytes += p.view.Size()
	count(&sum.Offline, p.offlineErr != nil)
	count(&sum.Corrupt, p.corruption() != nil)
	// A follower has diverged if it has committed records that its leader lacks. It retains them instead of
	// truncating them, and retainedRange returns their offsets.
	count(&sum.Diverged, p.retainedRange() != nil)
	count(&sum.Leaders, r.Leading())
	count(&sum.AtMinISR, r.AtMinISR())
	count(&sum.UnderMinISR, r.UnderMinISR())
	r.EachFollower(func(f replica.FollowerStatus) { sum.MaxFollowerLag = max(sum.MaxFollowerLag, p.followerLag(f)) })
}

// followerLag returns by how many offsets a follower's synced log (f.Durable) trails the log end. A follower
// that has not reported yet is assumed to have the committed records if it is in sync, and otherwise none.
func (p *Partition) followerLag(f replica.FollowerStatus) int64 {
	synced := max(f.Durable, p.replica.LogStart())
	if f.InSync {
		synced = max(synced, p.replica.HighWatermark())
	}
	return int64(max(0, p.replica.LogEnd()-synced))
}

// sample returns the metrics of one partition. A retention of -1 means that there is no limit.
func (p *Partition) sample() telemetry.Partition {
	r, cfg := &p.replica, &p.topic.Config
	s := telemetry.Partition{
		Topic: p.topic.Name, TopicID: p.topic.ID, Index: p.index, Dir: int(p.dir), Leader: r.Leading(),
		LogStart: int64(p.logStart()), LastStable: int64(p.lastStable()), HighWatermark: int64(r.HighWatermark()), LogEnd: int64(r.LogEnd()),
		AppendedBytes: p.appendedBytes, RetentionMillis: -1, RetentionBytes: -1, SegmentBytes: cfg.SegmentBytes, Compacted: cfg.Compact,
	}
	if corrupted := p.corruption(); corrupted != nil {
		s.Offline = p.offlineErr != nil
		s.Corruption, s.Repair = corrupted.describe(p)
	}
	if leaderLacks := p.retainedRange(); leaderLacks != nil {
		s.Diverged = leaderLacks.String()
	}
	if cfg.Delete {
		s.RetentionMillis, s.RetentionBytes = cfg.RetentionMillis, cfg.RetentionBytes
	}
	for segment := range p.view.Segments() {
		firstTimestamp, maxTimestamp := segment.First, segment.Newest
		s.Segments++
		if s.Segments == 1 {
			s.OldestMillis = int64(firstTimestamp)
		}
		s.SizeBytes += segment.Bytes
		s.NewestMillis = max(s.NewestMillis, int64(maxTimestamp))
	}
	r.EachFollower(func(f replica.FollowerStatus) {
		s.Followers = append(s.Followers, telemetry.Follower{Node: f.Node, InSync: f.InSync, Lag: p.followerLag(f)})
	})
	return s
}
