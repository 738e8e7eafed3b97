package partition

// This file applies the cluster metadata (the image) to the table: the list of brokers, the partitions that
// are assigned to this broker, and their topics' configuration.
//
// A partition's replication state is in p.replica, a state machine without I/O. Every change to it follows
// one pattern: Partition.observeState saves the state before the change, the replica adds its actions to a
// replica.Out, and Table.applyReplicaOutput carries them out and notifies the other components of the difference.

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage"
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
	// DirFull and DirOffline say that at least one of the broker's data directories is full, or offline.
	DirFull, DirOffline bool
}

// Brokers lists the brokers of an image for SetBrokers.
func Brokers(image metadata.Image) []BrokerInfo {
	list := make([]BrokerInfo, 0, image.BrokerCount())
	for b := range image.Brokers() {
		info := BrokerInfo{Node: b.Node, Epoch: b.Epoch, Active: b.Active(), Rack: b.Rack, Host: b.Host, Port: b.Port, DiskFull: b.DiskFull}
		if dirs := image.LogDirs(b.Node); dirs != nil {
			for _, d := range dirs.Dirs {
				info.DirFull = info.DirFull || d.Full
				info.DirOffline = info.DirOffline || d.Offline
			}
		}
		list = append(list, info)
	}
	return list
}

// SetImage sets the cluster metadata. The first call also starts to track deleted topics, because a producer
// may continue its sequence numbers in a topic that is created again; see firstSequences.
func (t *Table) SetImage(image metadata.Image) {
	t.image = image
	if t.produces.firstSequences.deletedTopics == nil {
		t.produces.firstSequences.reset(image)
	}
}

// SetBrokers sets this broker's registration and the list of brokers, ascending by id.
// It must be called before the first Assign and after every change.
func (t *Table) SetBrokers(self metadata.NodeID, epoch metadata.BrokerEpoch, brokers []BrokerInfo, at Moment, out *Out) {
	reregistered := t.node.Self == self && t.node.Epoch != epoch
	t.brokers = brokers
	t.disk.fullBrokers = 0
	t.anyDirFault = false
	t.node.Self, t.node.Epoch = self, epoch
	t.node.Brokers = make([]replica.Broker, len(brokers))
	for i := range brokers {
		b := &brokers[i]
		t.node.Brokers[i] = replica.Broker{ID: b.Node, Epoch: b.Epoch, Active: b.Active, DiskFull: b.DiskFull}
		t.anyDirFault = t.anyDirFault || b.DirFull || b.DirOffline
		if b.DiskFull || b.DirFull {
			t.disk.fullBrokers++
		}
	}

	// A change of brokers may let followers join or leave an ISR. An ISR that has all replicas is affected
	// only by a full disk, so without one it suffices to review the under-replicated partitions.
	affected := slices.Clone(t.isr.underReplicated)
	if t.disk.fullBrokers > 0 {
		affected = t.sortedPartitions()
	}
	for _, p := range affected {
		t.isr.wakeReplica(p, at, out)
	}

	// The follower replicas must repeat their progress reports under a new broker epoch.
	if reregistered {
		for _, p := range t.sortedPartitions() {
			p.replica.ResendProgress()
			t.follower.reportProgress(p, at, out)
		}
	}
}

// Assign makes the broker leader or follower of a partition, or keeps it without a
// leader. recovered is the recovered log, or nil; only the first assignment uses it. A stale
// assignment is ignored.
func (t *Table) Assign(a Assignment, recovered *storage.RecoveredLog, at Moment, out *Out) {
	id := storage.LogID{Topic: a.Topic.ID, Partition: a.Partition.Index}
	p := t.partition(id)
	if p == nil {
		p = t.openPartition(a.Topic, id, a.Dir, recovered, at, out)
	}
	before := p.observeState()
	state := a.Partition
	t.loadRemoteLog(p)

	// These two calls compare the new state with the old one, so they precede the change. The first counts
	// elections and ISR changes. The second starts to report this log's position if the controller needs it
	// to elect a leader among restarted replicas.
	t.counters.countAssignment(p, state, t.node.Self)
	t.candidacies.onAssign(p, state, at.Now)

	// Unless the assignment is stale, note whether the log may be discarded, and whether this broker has won
	// an unclean election. A log may be discarded if the replica is not the leader and cannot be elected,
	// being in neither the ISR nor the eligible leader replicas (ELR).
	if state.LeaderEpoch >= p.replica.Epoch() && state.Epoch >= p.replica.PartitionEpoch() {
		p.outsideISRAndELR = !slices.Contains(state.ISR, t.node.Self) && !slices.Contains(state.ELR, t.node.Self) && state.Leader != t.node.Self
		p.uncleanLeader = state.Recovering && state.Leader == t.node.Self
		t.copies.assign(p, state) // restarts the pacing of transfers to the replicas that a reassignment adds
	}
	// A partition is offline if its log is corrupt. Becoming the leader ends that only if `pawl recover logs`
	// has rebuilt the log and an operator has accepted the loss of records.
	wasSalvaged := p.isSalvaged()
	if p.offlineErr != nil && state.Leader == t.node.Self {
		p.resumeAsLeader(out)
	}

	// Replicas that a reassignment is still adding do not count towards the cap on MinISR.
	minISR := max(1, min(a.MinISR, len(state.Replicas)-len(state.Adding)))
	var replicaOut replica.Out
	p.replica.Assigned(&replica.PartitionState{
		Leader: state.Leader, LeaderEpoch: state.LeaderEpoch, Epoch: state.Epoch, Replicas: state.Replicas, ISR: state.ISR, ELR: state.ELR,
		MinISR: minISR, Recovering: state.Recovering,
	}, t.nodeFor(p), at.Now, &replicaOut)
	if p.offlineErr != nil && !p.outsideISRAndELR {
		// The controller still counts on this corrupt replica. It may have added it to the ISR or ELR again
		// before the last report of the corruption arrived, so repeat the report.
		p.reportOffline(out)
	}
	// The object store may have records that a salvage has given up, so its objects take precedence.
	prefersObjects := wasSalvaged && p.hasObjects()
	if prefersObjects {
		p.rare.hold = leaderHold{epoch: state.LeaderEpoch, decided: true}
	}
	// A new leader of a tiered partition discards its log if that does not continue the uploaded records.
	t.leaderResets.check(p, &replicaOut, at, out)
	if prefersObjects {
		t.deletions.advanceStart(p, min(p.remoteLog().End(), p.replica.HighWatermark()), out)
	}
	// Carry out the replica's output, and tell the fetcher what to fetch from which leader.
	t.applyReplicaOutput(p, before, &replicaOut, at, out)
	t.follower.updatePosition(p, at, out)
	t.remoteLookups.resume(p, at, out)
}

// openPartition creates the state of a newly assigned partition.
func (t *Table) openPartition(info Topic, id storage.LogID, dir job.Dir, recovered *storage.RecoveredLog, at Moment, out *Out) *Partition {
	tp := t.topicsByID[info.ID]
	if tp == nil {
		tp = &topic{Topic: info}
		tp.parseThrottles(t.node.Self)
		t.setName(tp, info.Name, at, out)
		t.topicsByID[info.ID] = tp
	}
	if missing := int(id.Partition) + 1 - len(tp.partitions); missing > 0 {
		tp.partitions = append(tp.partitions, make([]*Partition, missing)...)
	}
	p := &Partition{index: id.Partition, topic: tp, dir: dir, underReplicatedIndex: -1, wakeAt: clock.Never}
	tp.partitions[id.Partition] = p
	tp.openCount++
	t.dirOf(p).Replicas++
	if m := &t.maintenance; m.expireAt == clock.Never {
		m.expireAt = at.Now.Add(m.expiryInterval)
	}
	if recovered == nil {
		p.replica = *replica.New(0, 0, 0, nil)
	} else {
		t.initFromLog(p, recovered, at, out)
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
	old := &tp.Config
	flushesSooner := !cfg.PageCache || cfg.FlushMillis < old.FlushMillis || cfg.FlushMessages < old.FlushMessages
	if old.PageCache && flushesSooner {
		t.maintenance.flushAt = at.Now
	}
	tp.Config = cfg
	tp.parseThrottles(t.node.Self)
	// The set of throttled replicas may have changed, so re-examine all that wait for a throttle.
	const force = true
	t.throttles.wake(force, at, out)
	for _, p := range tp.partitions {
		if p == nil || !p.replica.Leading() {
			continue
		}
		// Apply the new min.insync.replicas. If the image has a newer partition state than the replica, leave
		// that to the next Assign, so that the minimum is not applied to an outdated ISR.
		if state, ok := t.image.Partition(tp.ID, p.index); ok && state.Epoch <= p.replica.PartitionEpoch() {
			before := p.observeState()
			var replicaOut replica.Out
			p.replica.SetMinISR(max(1, t.image.EffectiveMinISR(state)), t.nodeFor(p), at.Now, &replicaOut)
			t.applyReplicaOutput(p, before, &replicaOut, at, out)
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
	tp.openCount--
	if tp.openCount == 0 {
		delete(t.topics, tp.Name)
		delete(t.topicsByID, tp.ID)
		t.topicOrder = nil
	}
	// Count the log's outstanding jobs, so that their results are discarded and not taken for those of a
	// later replica of the partition.
	outstandingJobs := p.replica.InFlight()
	outstandingJobs += t.deletions.removePartition(p)
	if wasWaiting := t.leaderResets.remove(p); wasWaiting {
		outstandingJobs-- // its reset was not submitted
	}
	if outstandingJobs > 0 {
		t.dirOf(p).staleResults[id] += outstandingJobs
	}
	// Fail the pending produces, stop replicating, and fail the delayed fetches.
	var replicaOut replica.Out
	p.replica.Resign(err, &replicaOut)
	t.writer.acknowledge(replicaOut.Done, out)
	t.isr.schedule(p)
	t.follower.updatePosition(p, at, out)
	p.offlineErr = err
	t.fetches.notifyAll(p, at, out)
	t.remoteLookups.resume(p, at, out)
	p.watch.Clear()
	if remove {
		t.submit(p, job.Delete{Log: id}, out)
		if tp.inTrash {
			t.dirOf(p).trash.purged = true
		}
	}
}
