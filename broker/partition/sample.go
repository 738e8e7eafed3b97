package partition

import (
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
)

// counters holds what a telemetry.Sample needs beyond Stats.
type counters struct {
	traffic  telemetry.Traffic
	replicas telemetry.Replicas
}

// countProduce counts one partition of a produce request. p is nil if it is not local.
func (c *counters) countProduce(p *local.Partition) {
	c.traffic.Produces++
	if p != nil {
		p.Topic.Traffic.Produces++
	}
}

// countProduceError counts a produce error. tp is nil if the topic has no local replica.
func (c *counters) countProduceError(tp *local.Topic, slot produceSlot, err error) {
	if p := partitionOf(tp, slot.entry.Partition); p != nil {
		p.RecordProduceError(err, slot.request.arrived)
	}
	if !isFailure(slot.entry.ErrorCode) {
		return
	}
	c.traffic.FailedProduces++
	if tp != nil {
		tp.Traffic.FailedProduces++
	}
}

// partitionOf returns a local replica, or nil. tp may be nil.
func partitionOf(tp *local.Topic, index int32) *local.Partition {
	if tp == nil || index < 0 || int(index) >= len(tp.Partitions) {
		return nil
	}
	return tp.Partitions[index]
}

// countFetch counts one partition of a fetch response. p is nil if it is not local.
func (c *counters) countFetch(f *pendingFetch, p *local.Partition, code int16) {
	c.traffic.Fetches++
	if p != nil {
		p.Topic.Traffic.Fetches++
		if f.isConsumer() {
			p.RecordFetch(code, f.arrived)
		}
	}
	if code == wire.CodeNone || !isFailure(code) {
		return
	}
	c.traffic.FailedFetches++
	if p != nil {
		p.Topic.Traffic.FailedFetches++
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
// It also updates p.LeaderISRSize, which is 0 while another broker leads.
func (c *counters) countAssignment(p *local.Partition, next *metadata.Partition, self metadata.NodeID) {
	before := int64(p.LeaderISRSize)
	p.LeaderISRSize = 0
	if next.Leader != self {
		return
	}
	p.LeaderISRSize = uint8(min(len(next.ISR), math.MaxUint8))
	after := int64(p.LeaderISRSize)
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
	s.Cleaner = telemetry.Cleaner{Running: t.cleaner.IsCompacting(), Compactions: t.Stats.Compactions, Failures: t.Stats.CompactionFailures}
	d := t.Disk()
	s.Disk.TotalBytes = d.TotalBytes
	s.Disk.FreeBytes = d.FreeBytes
	s.Disk.ReserveBytes = d.ReserveBytes
	s.Disk.Low, s.Disk.Full = d.Low, d.Full
	s.Dirs = make([]telemetry.Dir, len(t.catalog.Dirs))
	for i, dir := range t.catalog.Dirs {
		s.Dirs[i] = sampleDir(dir)
		if j := dir.Space.Journal(); i == 0 { // the first directory is always online
			s.Journal = telemetry.Dir{Path: dir.JournalPath, TotalBytes: j.Total, FreeBytes: j.Free, ReserveBytes: j.Reserve, Full: j.Full}
		}
	}
	for _, m := range t.mover.Futures {
		s.Dirs[m.Target.Index].FutureReplicas++
	}

	isWaiting := t.waitingPartitions(s.Now)
	for _, tp := range t.catalog.Topics { //pawl:unordered sums and a maximum
		for _, p := range tp.Partitions {
			if p != nil {
				summarize(p, s.Now, &s.Replicas)
				countIf(&s.Replicas.Waiting, isWaiting(p))
				countIf(&s.Replicas.QuorumCommit, p.QuorumCommit)
				t.summarizeRemote(p, &s.Tiering)
				s.Dirs[p.Dir].SizeBytes += p.View.Size()
			}
		}
	}
	for _, p := range t.isr.underReplicated {
		if state, ok := t.catalog.Image.Partition(p.Topic.ID, p.Index); ok && state.UnderReplicated() {
			s.Replicas.UnderReplicated++
		}
	}
	if detail&telemetry.WithPartitions != 0 {
		t.samplePartitions(s, isWaiting)
	}
}

// waitingPartitions returns the test for telemetry.Partition.Waiting. Besides uncommitted records it counts the batches
// that have been held back for a while before their append, as for a transaction coordinator.
func (t *Table) waitingPartitions(now clock.Instant) func(*local.Partition) bool {
	delayed := map[*local.Partition]bool{}
	for _, r := range t.produces.pending {
		if r.completed || now.Sub(r.arrived) < minLocalWait {
			continue
		}
		for _, topic := range r.resp.Topics {
			for _, entry := range topic.Partitions {
				if entry.ErrorCode == wire.CodeNone && entry.BaseOffset < 0 { // it has no result
					delayed[partitionOf(t.catalog.Topics[topic.Topic], entry.Partition)] = true
				}
			}
		}
	}
	return func(p *local.Partition) bool {
		return p.Replica.Leading() && (p.Replica.HighWatermark() < p.Replica.LogEnd() || delayed[p])
	}
}

// samplePartitions adds an entry for each topic and each local replica to s.
func (t *Table) samplePartitions(s *telemetry.Sample, isWaiting func(*local.Partition) bool) {
	s.Topics = make([]telemetry.Topic, 0, len(t.catalog.Topics))
	s.Partitions = make([]telemetry.Partition, 0, s.Replicas.Count)
	var followers []telemetry.Follower // the partitions share its arrays
	for _, tp := range t.catalog.SortedTopics() {
		topicSample := telemetry.Topic{Name: tp.Name, Traffic: tp.Traffic}
		for _, p := range tp.Partitions {
			if p != nil {
				part := samplePartition(p)
				part.Followers, followers = sampleFollowers(p, s.Now, followers)
				part.Waiting, part.Failure = isWaiting(p), p.Failure(s.Now)
				part.Remote = t.sampleRemote(p)
				if p.IsRepairing() {
					part.Offline = p.OfflineErr != nil
					part.Corruption, part.Repair = t.repairer.Describe(p)
				}
				topicSample.SizeBytes += part.SizeBytes
				topicSample.ProducerIDs += int64(p.Producers.Len())
				s.Partitions = append(s.Partitions, part)
			}
		}
		s.Topics = append(s.Topics, topicSample)
	}
}

func sampleDir(d *local.Directory) telemetry.Dir {
	s := telemetry.Dir{
		Path: d.Path, ID: d.ID, MetadataOnly: d.MetadataOnly, Replicas: d.Replicas, ReusableBytes: d.ReusableBytes(),
		TotalBytes: d.Space.Total(), FreeBytes: d.Space.Free(), ReserveBytes: d.Space.Reserve(), Low: d.Space.Low(), Full: d.Space.Full(),
		AwaitsJournal: d.AwaitsJournal,
	}
	if !d.Online() {
		s.Failure = d.Err.Error()
	} else if aside := d.SetAside; aside != nil {
		s.SetAsideFiles = aside.Files
		s.FirstSetAside = aside.First
	}
	return s
}

// summarize adds the partition to the totals of the broker's replicas.
func summarize(p *local.Partition, now clock.Instant, sum *telemetry.Replicas) {
	r := &p.Replica
	sum.Count++
	sum.SizeBytes += p.View.Size()
	sum.ProducerIDs += int64(p.Producers.Len())
	countIf(&sum.Offline, p.OfflineErr != nil)
	countIf(&sum.Corrupt, p.IsRepairing())
	countIf(&sum.Diverged, p.RetainedRange() != nil)
	countIf(&sum.Leaders, r.Leading())
	countIf(&sum.AtMinISR, r.AtMinISR())
	countIf(&sum.UnderMinISR, r.UnderMinISR())
	countIf(&sum.Failing, p.Failure(now) != "")
	var furthest time.Duration
	r.EachFollower(func(f replica.FollowerStatus) {
		sum.MaxFollowerLag = max(sum.MaxFollowerLag, followerLag(p, f))
		furthest = max(furthest, trailsBy(f, now))
	})
	countIf(&sum.Trailing, furthest >= telemetry.FarBehind)
}

func trailsBy(f replica.FollowerStatus, now clock.Instant) time.Duration {
	if !f.Trails {
		return 0
	}
	return now.Sub(f.CaughtUpAt)
}

func countIf(n *int, condition bool) {
	if condition {
		*n++
	}
}

// followerLag returns by how many offsets a follower's synced log (f.Durable) trails the log end. A follower
// that has not reported yet is assumed to have the committed records if it is in sync, and otherwise none.
func followerLag(p *local.Partition, f replica.FollowerStatus) int64 {
	synced := max(f.Durable, p.Replica.LogStart())
	if f.InSync && f.Durable < 0 {
		synced = max(synced, p.Replica.HighWatermark())
	}
	return int64(max(0, p.Replica.LogEnd()-synced))
}

// samplePartition returns the metrics of one partition. A retention of -1 means that there is no limit.
func samplePartition(p *local.Partition) telemetry.Partition {
	r, cfg := &p.Replica, &p.Topic.Config
	s := telemetry.Partition{
		Topic: p.Topic.Name, TopicID: p.Topic.ID, Index: p.Index, Dir: int(p.Dir), Leader: r.Leading(),
		LogStart: int64(p.LogStart()), LastStable: int64(p.LastStable()), HighWatermark: int64(r.HighWatermark()), LogEnd: int64(r.LogEnd()),
		AppendedBytes: p.AppendedBytes, RetentionMillis: -1, RetentionBytes: -1, SegmentBytes: cfg.SegmentBytes, Compacted: cfg.Compact,
	}
	if leaderLacks := p.RetainedRange(); leaderLacks != nil {
		s.Diverged = leaderLacks.String()
		if tail := p.DoubtfulTail(); tail != nil && tail.Err != nil {
			s.SetAsideFailure = tail.Err.Error()
		}
	}
	if cfg.Delete {
		s.RetentionMillis, s.RetentionBytes = cfg.RetentionMillis, cfg.RetentionBytes
	}
	for segment := range p.View.Segments() {
		firstTimestamp, maxTimestamp := segment.First, segment.Newest
		s.Segments++
		if s.Segments == 1 {
			s.OldestMillis = int64(firstTimestamp)
		}
		s.SizeBytes += segment.Bytes
		s.NewestMillis = max(s.NewestMillis, int64(maxTimestamp))
	}
	return s
}

// sampleFollowers describes a leader's followers in the capacity of spare, and returns what is left of that.
func sampleFollowers(p *local.Partition, now clock.Instant, spare []telemetry.Follower) (followers, left []telemetry.Follower) {
	p.Replica.EachFollower(func(f replica.FollowerStatus) {
		if len(spare) == cap(spare) {
			spare = slices.Grow(spare, 256)
		}
		spare = append(spare, telemetry.Follower{Node: f.Node, InSync: f.InSync, Lag: followerLag(p, f), TrailsBy: trailsBy(f, now)})
	})
	if len(spare) == 0 {
		return nil, spare
	}
	return slices.Clip(spare), spare[len(spare):]
}
