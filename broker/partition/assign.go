package partition

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/repair"
	"github.com/pawlbroker/pawl/broker/partition/replica"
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

// Topic describes a topic to the Table, which holds all replicas of this broker.
type Topic struct {
	ID     metadata.TopicID
	Name   string
	Config metadata.TopicConfig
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

// SetImage sets the cluster metadata.
func (t *Table) SetImage(image metadata.Image) {
	t.catalog.Image = image
	if t.produces.firstSequences.deletedTopics == nil {
		t.produces.firstSequences.reset(image)
	}
}

// SetBrokers sets this broker's registration and the list of brokers, ascending by id.
// It must be called before the first Assign and after every change.
func (t *Table) SetBrokers(self metadata.NodeID, epoch metadata.BrokerEpoch, brokers []BrokerInfo, at EventTime, out *Output) {
	reregistered := t.catalog.Node.Self == self && t.catalog.Node.Epoch != epoch
	t.catalog.SetBrokers(self, epoch, brokers, at.Now)

	// A change of brokers may let followers join or leave an ISR. An ISR that has all replicas is affected
	// only by a full disk, so without one it suffices to review the under-replicated partitions.
	affected := slices.Clone(t.isr.underReplicated)
	if t.catalog.FullBrokers > 0 {
		affected = t.catalog.SortedPartitions()
	}
	for _, p := range affected {
		t.isr.wakeReplica(p, at, out)
	}

	// The follower replicas must repeat their progress reports under a new broker epoch.
	if reregistered {
		for _, p := range t.catalog.SortedPartitions() {
			p.Replica.ResendProgress()
			t.follower.reportProgress(p, at, out)
		}
	}
}

// Assign makes the broker leader or follower of a partition, or keeps it without a
// leader. recovered is the recovered log, or nil; only the first assignment uses it. A stale
// assignment is ignored.
func (t *Table) Assign(a Assignment, recovered *storage.RecoveredLog, at EventTime, out *Output) {
	id := storage.LogID{Topic: a.Topic.ID, Partition: a.Partition.Index}
	p := t.catalog.Partition(id)
	if p == nil {
		p = t.openPartition(a.Topic, id, a.Dir, recovered, at, out)
	}
	t.endRetention(p)
	before := observeState(p)
	state := a.Partition
	t.loadRemoteLog(p)

	// These calls compare the new state with the old one, so they precede the change.
	t.counters.countAssignment(p, state, t.catalog.Node.Self)
	t.candidacies.onAssign(p, state, at.Now)
	t.reachability.onAssign(p, state, at.Now)

	if state.LeaderEpoch >= p.Replica.Epoch() && state.Epoch >= p.Replica.PartitionEpoch() {
		p.OutsideISRAndELR = !slices.Contains(state.ISR, t.catalog.Node.Self) && !slices.Contains(state.ELR, t.catalog.Node.Self) && state.Leader != t.catalog.Node.Self
		p.UncleanLeader = state.Recovering && state.Leader == t.catalog.Node.Self
		p.QuorumCommit = state.Quorum.Active()
		t.copies.assign(p, state)
		t.throttles.assign(p, state)
		t.repairer.Assigned(p, state, at.Now)
		if p.Cold != nil {
			p.Cold.RejectedAcksAll = false
		}
	}
	wasSalvaged := repair.IsSalvaged(p)
	if p.OfflineErr != nil && state.Leader == t.catalog.Node.Self {
		t.repairer.ResumeAsLeader(p, out)
	}

	// Replicas that a reassignment is still adding do not count towards the cap on MinISR.
	minISR := max(1, min(a.MinISR, len(state.Replicas)-len(state.Adding)))
	var replicaOut replica.Output
	p.Replica.Assigned(&replica.PartitionState{
		Leader: state.Leader, LeaderEpoch: state.LeaderEpoch, Epoch: state.Epoch, Replicas: state.Replicas, ISR: state.ISR, ELR: state.ELR,
		Adding: state.Adding, Removing: state.Removing, Quorum: state.Quorum, QuorumCommit: p.Topic.Config.QuorumCommit,
		MinISR: minISR, Recovering: state.Recovering,
	}, t.catalog.NodeFor(p), at.Now, &replicaOut)
	if p.OfflineErr != nil && !p.OutsideISRAndELR {
		// The controller still counts on this corrupt replica. It may have added it to the ISR or ELR again
		// before the last report of the corruption arrived, so repeat the report.
		t.repairer.ReportOffline(p, out)
	}
	// The object store may have records that a salvage has given up, so its objects take precedence.
	prefersObjects := wasSalvaged && p.HasObjects()
	if prefersObjects {
		p.Cold.Hold = local.LeaderHold{Epoch: state.LeaderEpoch, Decided: true}
	}
	t.leaderResets.check(p, before, &replicaOut, at, out)
	if prefersObjects {
		t.deletions.advanceStart(p, min(p.RemoteLog().End(), p.Replica.HighWatermark()), out)
	}
	t.applyReplicaOutput(p, before, &replicaOut, at, out)
	t.follower.updatePosition(p, at, out)
	t.remoteLookups.resume(p, at, out)
}

// openPartition creates the state of a newly assigned partition.
func (t *Table) openPartition(info Topic, id storage.LogID, dir job.Dir, recovered *storage.RecoveredLog, at EventTime, out *Output) *local.Partition {
	tp := t.catalog.TopicsByID[info.ID]
	if tp == nil {
		tp = &local.Topic{ID: info.ID, Name: info.Name, Config: info.Config}
		tp.ParseThrottles(t.catalog.Node.Self)
		t.setName(tp, info.Name, at, out)
		t.catalog.TopicsByID[info.ID] = tp
	}
	if missing := int(id.Partition) + 1 - len(tp.Partitions); missing > 0 {
		tp.Partitions = append(tp.Partitions, make([]*local.Partition, missing)...)
	}
	p := &local.Partition{Index: id.Partition, Topic: tp, Dir: dir, UnderReplicatedIndex: -1, WakeAt: clock.Never}
	tp.Partitions[id.Partition] = p
	tp.OpenCount++
	t.catalog.DirOf(p).Replicas++
	if m := &t.maintenance; m.expireAt == clock.Never {
		m.expireAt = at.Now.Add(m.expiryInterval)
	}
	if recovered == nil {
		p.Replica = *replica.New(0, 0, 0, nil)
	} else {
		t.initFromLog(p, recovered, at, out)
	}
	return p
}

// Configure applies a topic's new configuration. SetImage must come first.
func (t *Table) Configure(name string, cfg metadata.TopicConfig, at EventTime, out *Output) {
	tp := t.catalog.Topics[name]
	if tp == nil {
		return
	}
	old := &tp.Config
	flushesSooner := !cfg.PageCache || cfg.FlushMillis < old.FlushMillis || cfg.FlushMessages < old.FlushMessages
	if old.PageCache && flushesSooner {
		t.maintenance.flushAt = at.Now
	}
	tp.Config = cfg
	tp.ParseThrottles(t.catalog.Node.Self)
	// The set of throttled replicas may have changed, so re-examine all that wait for a throttle.
	const force = true
	t.throttles.release(force, at, out)
	for _, p := range tp.Partitions {
		if p == nil || !p.Replica.Leading() {
			continue
		}
		// Apply the new min.insync.replicas. If the image has a newer partition state than the replica, leave
		// that to the next Assign, so that the minimum is not applied to an outdated ISR.
		if state, ok := t.catalog.Image.Partition(tp.ID, p.Index); ok && state.Epoch <= p.Replica.PartitionEpoch() {
			before := observeState(p)
			var replicaOut replica.Output
			p.Replica.SetMinISR(max(1, t.catalog.Image.EffectiveMinISR(state)), t.catalog.NodeFor(p), at.Now, &replicaOut)
			p.Replica.SetQuorumCommit(tp.Config.QuorumCommit, t.catalog.NodeFor(p), at.Now, &replicaOut)
			t.applyReplicaOutput(p, before, &replicaOut, at, out)
		}
	}
}

// Drop closes a partition and fails its pending requests with err. If remove is set,
// its log is deleted. Otherwise the log stays, and this process must not assign the
// partition to the same directory again.
func (t *Table) Drop(id storage.LogID, remove bool, err error, at EventTime, out *Output) {
	p := t.catalog.Partition(id)
	if p == nil {
		return
	}
	t.endRetention(p)
	t.mover.Cancel(p, out)
	t.fetchOffsets.Remove(id)
	t.catalog.DirOf(p).Replicas--
	tp := p.Topic
	tp.Partitions[id.Partition] = nil
	tp.OpenCount--
	if tp.OpenCount == 0 {
		delete(t.catalog.Topics, tp.Name)
		delete(t.catalog.TopicsByID, tp.ID)
		t.catalog.TopicOrder = nil
	}
	// Count the log's outstanding jobs, so that their results are discarded and not taken for those of a
	// later replica of the partition.
	outstandingJobs := p.Replica.InFlight()
	outstandingJobs += t.deletions.removePartition(p)
	if wasWaiting := t.leaderResets.remove(p); wasWaiting {
		outstandingJobs-- // its reset was not submitted
	}
	if outstandingJobs > 0 {
		t.catalog.DirOf(p).StaleResults[id] += outstandingJobs
	}
	var replicaOut replica.Output
	p.Replica.Resign(err, &replicaOut)
	t.writer.acknowledge(replicaOut.Done, out)
	t.isr.schedule(p)
	t.follower.updatePosition(p, at, out)
	p.OfflineErr = err
	t.fetches.notifyAll(p, at, out)
	t.remoteLookups.resume(p, at, out)
	p.Watch.Clear()
	if remove {
		t.submit(p, job.Delete{Log: id}, out)
		if tp.InTrash {
			t.trash[p.Dir].purged = true
		}
	}
}
