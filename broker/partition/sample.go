package partition

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
)

// counters holds what a telemetry.Sample needs beyond Stats.
type counters struct {
	traffic  telemetry.Traffic
	replicas telemetry.Replicas
}

// produced counts one partition of a produce request. p is nil if it is not local.
func (c *counters) produced(p *Partition) {
	if c.traffic.Produces++; p != nil {
		p.topic.traffic.Produces++
	}
}

// rejected counts a produce error. tp is nil if the topic has no local replica.
func (c *counters) rejected(tp *topic, code int16) {
	if !isFailure(code) {
		return
	}
	if c.traffic.FailedProduces++; tp != nil {
		tp.traffic.FailedProduces++
	}
}

// fetched counts one partition of a fetch response. p is nil if it is not local.
func (c *counters) fetched(p *Partition, code int16) {
	if c.traffic.Fetches++; p != nil {
		p.topic.traffic.Fetches++
	}
	if code == wire.CodeNone || !isFailure(code) {
		return
	}
	if c.traffic.FailedFetches++; p != nil {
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

// assigned counts the election or the ISR changes in a partition's next state, if this broker is its leader.
// It also updates p.ledISRSize, which is 0 while another broker leads.
func (c *counters) assigned(p *Partition, next *metadata.Partition, self metadata.NodeID) {
	before := int64(p.ledISRSize)
	if p.ledISRSize = 0; next.Leader != self {
		return
	}
	p.ledISRSize = int16(len(next.ISR))
	switch after := int64(len(next.ISR)); {
	case before > 0: // this broker was already the leader
		c.replicas.ISRExpands += max(0, after-before)
		c.replicas.ISRShrinks += max(0, before-after)
	case next.Recovering:
		c.replicas.Elections++
		c.replicas.UncleanElections++
	case next.LeaderEpoch > 0: // and not a new partition
		c.replicas.Elections++
	}
}

// Sample adds the state of the local replicas and of the disk to s.
func (t *Table) Sample(s *telemetry.Sample, detail telemetry.Detail) {
	s.Traffic, s.Replicas = t.counters.traffic, t.counters.replicas
	s.Traffic.RecordsIn, s.Traffic.BytesIn, s.Traffic.BytesOut = t.Stats.RecordsIn, t.Stats.BytesIn, t.Stats.BytesOut
	s.Replicas.ReplicatedBytesIn, s.Replicas.ReplicatedBytesOut = t.Stats.ReplicatedBytes, t.Stats.ReplicatedBytesOut
	s.Cleaner = telemetry.Cleaner{Running: t.cleaner.busy, Compactions: t.Stats.Compactions, Failures: t.Stats.CompactionFailures}
	d := t.Disk()
	s.Disk.TotalBytes, s.Disk.FreeBytes, s.Disk.ReserveBytes, s.Disk.Low, s.Disk.Full = d.TotalBytes, d.FreeBytes, d.ReserveBytes, d.Low, d.Full
	s.Dirs = make([]telemetry.Dir, len(t.dirs))
	for i, d := range t.dirs {
		s.Dirs[i] = d.sample()
	}
	for m := range t.mover.pending {
		s.Dirs[m.target.Index].FutureReplicas++
	}

	for _, tp := range t.topics { //pawl:unordered sums and a maximum
		for _, p := range tp.partitions {
			if p != nil {
				p.summarize(&s.Replicas)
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
	if detail&telemetry.WithPartitions == 0 {
		return
	}
	s.Topics, s.Partitions = make([]telemetry.Topic, 0, len(t.topics)), make([]telemetry.Partition, 0, s.Replicas.Count)
	for _, name := range sortedKeys(t.topics) {
		top := telemetry.Topic{Name: name, Traffic: t.topics[name].traffic}
		for _, p := range t.topics[name].partitions {
			if p != nil {
				part := p.sample()
				top.SizeBytes += part.SizeBytes
				s.Partitions = append(s.Partitions, part)
			}
		}
		s.Topics = append(s.Topics, top)
	}
}

func (d *directory) sample() telemetry.Dir {
	s := telemetry.Dir{
		Path: d.Path, ID: d.ID, MetadataOnly: d.MetadataOnly, Replicas: d.Replicas,
		TotalBytes: d.Space.Total(), FreeBytes: d.Space.Free(), ReserveBytes: d.Space.Reserve(), Low: d.Space.Low(), Full: d.Space.Full(),
	}
	if !d.Online() {
		s.Failure = d.Err.Error()
	}
	return s
}

func (p *Partition) summarize(sum *telemetry.Replicas) {
	count := func(n *int, condition bool) {
		if condition {
			*n++
		}
	}
	r := &p.replica
	sum.Count++
	sum.SizeBytes += p.view.Size()
	count(&sum.Offline, p.offline != nil)
	count(&sum.Corrupt, p.damage() != nil)
	count(&sum.Diverged, p.kept() != nil)
	count(&sum.Leaders, r.Leading())
	count(&sum.AtMinISR, r.AtMinISR())
	count(&sum.UnderMinISR, r.UnderMinISR())
	r.Lags(func(l replica.Lag) { sum.MaxFollowerLag = max(sum.MaxFollowerLag, p.followerLag(l)) })
}

// followerLag assumes that a follower that has not reported yet has the committed
// records if it is in sync, and otherwise none.
func (p *Partition) followerLag(l replica.Lag) int64 {
	synced := max(l.Durable, p.replica.LogStart())
	if l.InSync {
		synced = max(synced, p.replica.HighWatermark())
	}
	return int64(max(0, p.replica.LogEnd()-synced))
}

func (p *Partition) sample() telemetry.Partition {
	r, cfg := &p.replica, &p.topic.Config
	s := telemetry.Partition{
		Topic: p.topic.Name, TopicID: p.topic.ID, Index: p.index, Dir: int(p.dir), Leader: r.Leading(),
		LogStart: int64(r.LogStart()), LastStable: int64(p.lastStable()), HighWatermark: int64(r.HighWatermark()), LogEnd: int64(r.LogEnd()),
		AppendedBytes: p.appendedBytes, RetentionMillis: -1, RetentionBytes: -1, SegmentBytes: cfg.SegmentBytes, Compacted: cfg.Compact,
	}
	if d := p.damage(); d != nil {
		s.Offline = p.offline != nil
		s.Corruption, s.Repair = d.describe(p)
	}
	if kept := p.kept(); kept != nil {
		s.Diverged = kept.String()
	}
	if cfg.Delete {
		s.RetentionMillis, s.RetentionBytes = cfg.RetentionMillis, cfg.RetentionBytes
	}
	for segment := range p.view.Segments() {
		if s.Segments++; s.Segments == 1 {
			s.OldestMillis = int64(segment.First)
		}
		s.SizeBytes += segment.Bytes
		s.NewestMillis = max(s.NewestMillis, int64(segment.Newest))
	}
	r.Lags(func(l replica.Lag) {
		s.Followers = append(s.Followers, telemetry.Follower{Node: l.Node, InSync: l.InSync, Lag: p.followerLag(l)})
	})
	return s
}
