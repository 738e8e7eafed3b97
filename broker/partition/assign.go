package partition

// This file applies the cluster metadata (the image) to the table: the list of brokers, the partitions that
// are assigned to this broker, and their topics' configuration.
//
// A partition's replication state is in p.replica, a state machine without I/O. Every change to it follows
// one pattern: p.observe saves the state before the change, the replica adds its actions to a replica.Out,
// and Table.apply carries them out and notifies the other components of the difference.

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// Assignment is the metadata of a partition that has a replica on this broker.
// Partition belongs to the image.
type Assignment struct {
	Topic     Topic
	Partition *metadata.Partition
	// MinISR is min.insync.replicas. It is capped at the number of replicas.
	MinISR int
	// Dir holds the log. Only the first assignment uses it.
	Dir job.Dir
}

// BrokerInfo describes a broker to the table.
type BrokerInfo struct {
	Node   metadata.NodeID
	Epoch  metadata.BrokerEpoch
	Active bool   // neither fenced nor shutting down, so eligible for the ISR (KIP-841)
	Rack   string // empty if it has none
	Host   string // advertised to clients
	Port   int32
	// DiskFull says that the broker has reached its disk reserve.
	DiskFull bool
	// DirFull and DirOffline say that this is so for some of its directories.
	DirFull, DirOffline bool
}

// Brokers lists the brokers of an image for SetBrokers.
func Brokers(m metadata.Image) []BrokerInfo {
	list := make([]BrokerInfo, 0, m.BrokerCount())
	for b := range m.Brokers() {
		info := BrokerInfo{Node: b.Node, Epoch: b.Epoch, Active: b.Active(), Rack: b.Rack, Host: b.Host, Port: b.Port, DiskFull: b.DiskFull}
		if dirs := m.LogDirs(b.Node); dirs != nil {
			for _, d := range dirs.Dirs {
				info.DirFull, info.DirOffline = info.DirFull || d.Full, info.DirOffline || d.Offline
			}
		}
		list = append(list, info)
	}
	return list
}

// SetImage sets the cluster metadata. The first call also starts to track deleted topics, because a producer
// may continue its sequence numbers in a topic that is created again; see firstSequences.
func (t *Table) SetImage(m metadata.Image) {
	if t.image = m; t.produces.first.deleted == nil {
		t.produces.first.restart(m)
	}
}

// SetBrokers sets this broker's registration and the list of brokers, ascending by id.
// It must be called before the first Assign and after every change.
func (t *Table) SetBrokers(self metadata.NodeID, epoch metadata.BrokerEpoch, brokers []BrokerInfo, at Moment, out *Out) {
	// again means that this broker has a new registration. Its follower replicas must then repeat their progress
	// reports under the new broker epoch; Forget makes them do so.
	again := t.node.Self == self && t.node.Epoch != epoch
	t.brokers, t.disk.fullBrokers, t.dirFaults = brokers, 0, false
	t.node.Self, t.node.Epoch, t.node.Brokers = self, epoch, make([]replica.Broker, len(brokers))
	for i := range brokers {
		b := &brokers[i]
		t.node.Brokers[i] = replica.Broker{ID: b.Node, Epoch: b.Epoch, Active: b.Active, DiskFull: b.DiskFull}
		t.dirFaults = t.dirFaults || b.DirFull || b.DirOffline
		if b.DiskFull || b.DirFull {
			t.disk.fullBrokers++
		}
	}
	// A change of brokers may let followers join or leave an ISR. An ISR that has all replicas is affected
	// only by a full disk, so without one it suffices to review the under-replicated partitions.
	affected := slices.Clone(t.isr.underReplicated)
	if t.disk.fullBrokers > 0 {
		affected = t.sorted()
	}
	for _, p := range affected {
		t.isr.review(p, at, out)
	}
	if again {
		for _, p := range t.sorted() {
			p.replica.Forget()
			t.follower.reportProgress(p, at, out)
		}
	}
}

// Assign makes the broker leader or follower of a partition, or keeps it without a
// leader. rec is the recovered log, or nil; only the first assignment uses it. A stale
// assignment is ignored.
func (t *Table) Assign(a Assignment, rec *storage.RecoveredLog, at Moment, out *Out) {
	id := storage.LogID{Topic: a.Topic.ID, Partition: a.Partition.Index}
	p := t.partition(id)
	if p == nil {
		p = t.open(a.Topic, id, a.Dir, rec, at, out)
	}
	was := p.observe()
	mp := a.Partition
	// These two calls compare the new state with the old one, so they precede the change. The first counts
	// elections and ISR changes. The second starts to report this log's position if the controller needs it
	// to elect a leader among restarted replicas.
	t.counters.assigned(p, mp, t.node.Self)
	t.candidacies.assigned(p, mp, at.Now)
	// Unless the assignment is stale, note whether the log may be discarded (expendable), and whether this
	// broker has won an unclean election. A log may be discarded if the replica is not the leader and cannot
	// be elected, being in neither the ISR nor the eligible leader replicas (ELR).
	if mp.LeaderEpoch >= p.replica.Epoch() && mp.Epoch >= p.replica.PartitionEpoch() {
		p.expendable = !slices.Contains(mp.ISR, t.node.Self) && !slices.Contains(mp.ELR, t.node.Self) && mp.Leader != t.node.Self
		p.uncleanLeader = mp.Recovering && mp.Leader == t.node.Self
	}
	// A partition is offline if its log is corrupt. Becoming the leader ends that only if `pawl recover logs`
	// has rebuilt the log and an operator has accepted the loss of records.
	if p.offline != nil && mp.Leader == t.node.Self {
		p.resumeAsLeader(out)
	}
	var ro replica.Out
	// Replicas that a reassignment is still adding do not count towards the cap on MinISR.
	p.replica.Assigned(&replica.Term{
		Leader: mp.Leader, LeaderEpoch: mp.LeaderEpoch, Epoch: mp.Epoch, Replicas: mp.Replicas, ISR: mp.ISR, ELR: mp.ELR,
		MinISR: max(1, min(a.MinISR, len(mp.Replicas)-len(mp.Adding))), Recovering: mp.Recovering,
	}, t.nodeFor(p), at.Now, &ro)
	if p.offline != nil && !p.expendable {
		// The controller still counts on this corrupt replica. It may have added it to the ISR or ELR again
		// before the last report of the corruption arrived, so repeat the report.
		p.reportOffline(out)
	}
	// Carry out the replica's output, and tell the fetcher what to fetch from which leader.
	t.apply(p, was, &ro, at, out)
	t.follower.updatePosition(p, at, out)
}

// open creates the state of a newly assigned partition.
func (t *Table) open(top Topic, id storage.LogID, dir job.Dir, rec *storage.RecoveredLog, at Moment, out *Out) *Partition {
	tp := t.topics[top.Name]
	if tp == nil {
		tp = &topic{Topic: top}
		tp.readThrottles(t.node.Self)
		t.topics[top.Name], t.ids[top.ID] = tp, tp
	}
	assert.That(tp.ID == top.ID, "partition: duplicate topic name")
	if n := int(id.Partition) + 1 - len(tp.partitions); n > 0 {
		tp.partitions = append(tp.partitions, make([]*Partition, n)...)
	}
	p := &Partition{index: id.Partition, topic: tp, dir: dir, listIndex: -1, reviewAt: clock.Never}
	tp.partitions[id.Partition] = p
	tp.open++
	t.dirOf(p).Replicas++
	if m := &t.maintenance; m.expireAt == clock.Never {
		m.expireAt = at.Now.Add(m.expireEvery)
	}
	if rec == nil {
		p.replica = *replica.New(0, 0, 0, nil)
	} else {
		t.recover(p, rec, at, out)
	}
	return p
}

// Configure applies a topic's new configuration. SetImage must come first.
func (t *Table) Configure(name string, cfg metadata.TopicConfig, at Moment, out *Out) {
	tp := t.topics[name]
	if tp == nil {
		return
	}
	// If the topic acknowledged writes from the page cache and its flush settings become stricter, flush now.
	if old := &tp.Config; old.PageCache && (!cfg.PageCache || cfg.FlushMillis < old.FlushMillis || cfg.FlushMessages < old.FlushMessages) {
		t.maintenance.flushAt = at.Now
	}
	tp.Config = cfg
	tp.readThrottles(t.node.Self)
	// The set of throttled replicas may have changed, so re-examine all that wait for a throttle.
	t.throttles.wake(true, at, out)
	for _, p := range tp.partitions {
		if p == nil || !p.replica.Leading() {
			continue
		}
		// Apply the new min.insync.replicas. If the image has a newer partition state than the replica, leave
		// that to the next Assign, so that the minimum is not applied to an outdated ISR.
		if mp, ok := t.image.Partition(tp.ID, p.index); ok && mp.Epoch <= p.replica.PartitionEpoch() {
			was := p.observe()
			var ro replica.Out
			p.replica.SetMinISR(max(1, t.image.EffectiveMinISR(mp)), t.nodeFor(p), at.Now, &ro)
			t.apply(p, was, &ro, at, out)
		}
	}
}

// Drop closes a partition and fails its pending requests with err. If remove is set,
// its log is deleted. Otherwise the log stays, and this process must not assign the
// partition to the same directory again.
func (t *Table) Drop(id storage.LogID, remove bool, err error, at Moment, out *Out) {
	p := t.partition(id)
	if p == nil {
		return
	}
	t.mover.cancel(p, out)
	t.dirOf(p).Replicas--
	tp := p.topic
	tp.partitions[id.Partition] = nil
	if tp.open--; tp.open == 0 {
		delete(t.topics, tp.Name)
		delete(t.ids, tp.ID)
	}
	// Count the log's outstanding jobs, so that their results are discarded and not taken for those of a
	// later replica of the partition. forget returns the number of those that advance the log start offset.
	if n := p.replica.InFlight() + t.deletions.forget(p); n > 0 {
		t.dirOf(p).staleResults[id] += n
	}
	// Fail the pending produces, stop replicating, and fail the delayed fetches.
	var ro replica.Out
	p.replica.Resign(err, &ro)
	t.writer.acknowledge(ro.Done, out)
	t.isr.schedule(p)
	t.follower.updatePosition(p, at, out)
	p.offline = err
	t.fetches.notify(p, false, at, out)
	p.watch.Clear()
	if remove {
		t.submit(p, job.Delete{Log: id}, out)
	}
}
