package partition

// Read-only views for metrics and checkers.

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/session"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Glance is a summary of a partition's status: the part that is cheap to read. It shares memory with the
// partition and is valid until the next event.
type Glance struct {
	Topic         string
	Log           storage.LogID
	LeaderEpoch   record.LeaderEpoch
	LogStart      record.Offset
	LastStable    record.Offset
	HighWatermark record.Offset
	OnDisk        record.Offset // log end offset on disk
	LogEnd        record.Offset
	Epochs        []replica.EpochStart
	View          storage.View
	Dir           job.Dir // holds the log
	Damage        error   // why the partition is offline, or nil
	Repairing     bool    // the log is corrupt or suspected to be, whether or not it is offline

	Leader         metadata.NodeID // NoNode if there is no leader
	PartitionEpoch metadata.PartitionEpoch
	Leads          bool // this broker is the leader and no truncation is pending
	Settled        bool // the high watermark covers all earlier leader epochs
	InSync         bool // this replica is in the ISR
}

// Status is the full state of a partition.
type Status struct {
	Glance
	Producers    int
	ProducerHash uint64 // of the synced batches
	Parked       int    // pending fetches of the whole broker
	Lags         []replica.Lag
}

// Glances calls f for each open partition, ordered by topic name and index.
func (t *Table) Glances(f func(Glance)) {
	var room [8]string
	names := room[:0]
	for name := range t.topics { //pawl:unordered sorted below
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		for _, p := range t.topics[name].partitions {
			if p != nil {
				f(p.glance())
			}
		}
	}
}

// Glance returns the state of one partition, if it is open.
func (t *Table) Glance(id storage.LogID) (Glance, bool) {
	if p := t.partition(id); p != nil {
		return p.glance(), true
	}
	return Glance{}, false
}

func (p *Partition) glance() Glance {
	return Glance{
		Topic: p.topic.Name, Log: p.log(), LeaderEpoch: p.replica.Epoch(), LogStart: p.replica.LogStart(),
		HighWatermark: p.replica.HighWatermark(), OnDisk: p.replica.OnDisk(), LogEnd: p.replica.LogEnd(),
		Epochs: p.replica.Epochs(), LastStable: p.lastStable(), View: p.view, Dir: p.dir, Damage: p.offline, Repairing: p.damage() != nil,
		Leader: p.replica.Leader(), PartitionEpoch: p.replica.PartitionEpoch(),
		Leads: p.replica.Leads(), Settled: p.replica.Settled(), InSync: p.replica.InSync(),
	}
}

// LogEnd returns the log end offset of a local replica, or 0.
func (t *Table) LogEnd(id storage.LogID) record.Offset {
	if p := t.partition(id); p != nil {
		return p.replica.LogEnd()
	}
	return 0
}

// OnDisk returns the synced end offset of a local replica, or 0.
func (t *Table) OnDisk(id storage.LogID) record.Offset {
	if p := t.partition(id); p != nil {
		return p.replica.OnDisk()
	}
	return 0
}

// Wait is a consumer's delayed fetch.
type Wait struct {
	MinBytes, MaxBytes int64
	Follower           bool // a follower may serve it
	ReadCommitted      bool
	For                []Awaited
}

// Awaited is one partition that a fetch waits for.
type Awaited struct {
	session.Ask
	Here   bool // the broker has a replica, which Glance describes
	Glance Glance
}

// Waits calls f for each consumer fetch that is delayed for data. Its partitions are
// in the order in which they are served.
func (t *Table) Waits(f func(Wait)) {
	for _, conn := range slices.Sorted(maps.Keys(t.fetches.byConn)) {
		for _, g := range t.fetches.byConn[conn] {
			if g.peer != wire.NoPeer || g.state != waiting || g.needsLease {
				continue
			}
			w := Wait{MinBytes: g.minBytes, MaxBytes: g.maxBytes, ReadCommitted: g.readCommitted, Follower: g.anyReplica}
			for e := range g.session.Entries() {
				a := Awaited{Ask: e.Ask}
				if p, err := t.entryOf(e, g.version); err == nil {
					a.Here, a.Glance = true, p.glance()
				}
				w.For = append(w.For, a)
			}
			f(w)
		}
	}
}

// Status lists the open partitions by topic name and index.
func (t *Table) Status() []Status {
	var out []Status
	for _, p := range t.sorted() {
		st := Status{Glance: p.glance(), Producers: p.producers.Len(), ProducerHash: p.producers.Hash(p.replica.OnDisk()), Parked: len(t.fetches.bySession)}
		p.replica.Lags(func(l replica.Lag) { st.Lags = append(st.Lags, l) })
		out = append(out, st)
	}
	return out
}

// Census counts a broker's partitions by state.
type Census struct {
	Partitions      int
	Leading         int
	UnderReplicated int // led, with replicas that are not in sync
	UnderMinISR     int // led, and rejecting acks=all
	Unsettled       int // led, and not served to consumers yet
	Leaderless      int
	Damaged         int
}

// Census visits every partition.
func (t *Table) Census() (c Census) {
	for _, p := range t.sorted() {
		r := &p.replica
		c.Partitions++
		for _, n := range [...]struct {
			count *int
			is    bool
		}{
			{&c.Leading, r.Leading()},
			{&c.UnderReplicated, r.Short()},
			{&c.UnderMinISR, r.UnderMinISR()},
			{&c.Unsettled, r.Leading() && !r.Settled()},
			{&c.Leaderless, r.Leader() == metadata.NoNode},
			{&c.Damaged, p.offline != nil},
		} {
			if n.is {
				*n.count++
			}
		}
	}
	return c
}
