package partition

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/session"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Summary is a summary of a partition's status: the part that is cheap to read. It shares memory with the
// partition and is valid until the next event.
type Summary struct {
	Topic         string
	Log           storage.LogID
	LeaderEpoch   record.LeaderEpoch
	LogStart      record.Offset // in either tier; View has the local one
	LastStable    record.Offset
	HighWatermark record.Offset
	OnDisk        record.Offset // log end offset on disk
	LogEnd        record.Offset
	Epochs        []replica.EpochStart
	View          storage.View
	Dir           job.Dir // holds the log
	Corruption    error   // why the partition is offline, or nil
	Repairing     bool    // the log is corrupt or suspected to be, whether or not it is offline

	Leader         metadata.NodeID // NoNode if there is no leader
	PartitionEpoch metadata.PartitionEpoch
	Leads          bool // this broker is the leader and no truncation is pending
	Settled        bool // the high watermark covers all earlier leader epochs
	InSync         bool // this replica is in the ISR
	Removed        bool // a reassignment has removed this replica, which only keeps its records
}

// Status is the full state of a partition.
type Status struct {
	Summary
	Producers    int                      // the number of known producers
	ProducerHash uint64                   // a hash of the producer state, as of the synced batches
	Parked       int                      // pending fetches of the whole broker
	Lags         []replica.FollowerStatus // the followers' progress, if this broker leads
}

// Summaries calls visit for each open partition, ordered by topic name and index.
func (t *Table) Summaries(visit func(Summary)) {
	for _, tp := range t.catalog.SortedTopics() {
		for _, p := range tp.Partitions {
			if p != nil {
				visit(summaryOf(p))
			}
		}
	}
}

// Summary returns the state of one partition, if it is open.
func (t *Table) Summary(id storage.LogID) (Summary, bool) {
	if p := t.catalog.Partition(id); p != nil {
		return summaryOf(p), true
	}
	return Summary{}, false
}

func summaryOf(p *local.Partition) Summary {
	return Summary{
		Removed:        p.IsRemoved(),
		Topic:          p.Topic.ClientName(),
		Log:            p.LogID(),
		LeaderEpoch:    p.Replica.Epoch(),
		LogStart:       p.LogStart(),
		HighWatermark:  p.Replica.HighWatermark(),
		OnDisk:         p.Replica.OnDisk(),
		LogEnd:         p.Replica.LogEnd(),
		Epochs:         p.Replica.Epochs(),
		LastStable:     p.LastStable(),
		View:           p.View,
		Dir:            p.Dir,
		Corruption:     p.OfflineErr,
		Repairing:      p.IsRepairing(),
		Leader:         p.Replica.Leader(),
		PartitionEpoch: p.Replica.PartitionEpoch(),
		Leads:          p.Replica.IsActiveLeader(),
		Settled:        p.Replica.HighWatermarkCurrent(),
		InSync:         p.Replica.InSync(),
	}
}

// LogEnd returns the log end offset of a local replica, or 0.
func (t *Table) LogEnd(id storage.LogID) record.Offset {
	if p := t.catalog.Partition(id); p != nil {
		return p.Replica.LogEnd()
	}
	return 0
}

// OnDisk returns the synced end offset of a local replica, or 0.
func (t *Table) OnDisk(id storage.LogID) record.Offset {
	if p := t.catalog.Partition(id); p != nil {
		return p.Replica.OnDisk()
	}
	return 0
}

// DelayedFetch is a consumer's delayed fetch.
type DelayedFetch struct {
	MinBytes, MaxBytes int64
	Follower           bool // a follower may serve it
	ReadCommitted      bool
	For                []DelayedFetchPartition // the partitions that it waits for
}

// DelayedFetchPartition is one partition that a fetch waits for.
type DelayedFetchPartition struct {
	session.FetchParams      // the fetch parameters: offset, size limit and epochs
	Here                bool // the broker has a replica, which Summary describes
	Summary             Summary
}

// DelayedFetches calls visit for each consumer fetch that is delayed for data. Its partitions are
// in the order in which they are served.
func (t *Table) DelayedFetches(visit func(DelayedFetch)) {
	for _, conn := range slices.Sorted(maps.Keys(t.fetches.byConn)) {
		for _, pending := range t.fetches.byConn[conn] {
			if pending.peer != wire.NoPeer || pending.state != fetchWaiting || pending.needsLease {
				continue
			}
			delayed := DelayedFetch{
				MinBytes:      pending.minBytes,
				MaxBytes:      pending.maxBytes,
				ReadCommitted: pending.readCommitted,
				Follower:      pending.mayReadFollower,
			}
			for e := range pending.session.Entries() {
				part := DelayedFetchPartition{FetchParams: e.FetchParams}
				if p, err := t.reader.findByEntry(e, pending.version); err == nil {
					part.Here = true
					part.Summary = summaryOf(p)
				}
				delayed.For = append(delayed.For, part)
			}
			visit(delayed)
		}
	}
}

// Status lists the open partitions by topic name and index.
func (t *Table) Status() []Status {
	partitions := t.catalog.SortedPartitions()
	out := slices.Grow([]Status(nil), len(partitions))
	for _, p := range partitions {
		st := Status{
			Summary:      summaryOf(p),
			Producers:    p.Producers.Len(),
			ProducerHash: p.Producers.Hash(p.Replica.OnDisk()),
			Parked:       len(t.fetches.bySession),
		}
		p.Replica.EachFollower(func(l replica.FollowerStatus) { st.Lags = append(st.Lags, l) })
		out = append(out, st)
	}
	return out
}

// StateCounts counts a broker's partitions by state.
type StateCounts struct {
	Partitions      int
	Leading         int
	UnderReplicated int // led, with replicas that are not in sync
	UnderMinISR     int // led, and rejecting acks=all
	Unsettled       int // led, but not served to consumers until the high watermark covers the earlier epochs
	Leaderless      int
	Corrupt         int // offline because the log is corrupt
}

// CountStates visits every partition.
func (t *Table) CountStates() (c StateCounts) {
	for _, p := range t.catalog.SortedPartitions() {
		r := &p.Replica
		c.Partitions++
		countIf(&c.Leading, r.Leading())
		countIf(&c.UnderReplicated, r.UnderReplicated())
		countIf(&c.UnderMinISR, r.UnderMinISR())
		countIf(&c.Unsettled, r.Leading() && !r.HighWatermarkCurrent())
		countIf(&c.Leaderless, r.Leader() == metadata.NoNode)
		countIf(&c.Corrupt, p.OfflineErr != nil)
	}
	return c
}
