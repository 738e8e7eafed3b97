package partition

// This model forks the logs of three production partition tables on simulated disks. It elects any of them, and decides
// each commit by reporting for a fourth replica, the leader's only companion in the ISR. forks_check_test.go has the reference.

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/fetcher"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	witness       metadata.NodeID   = 4
	forkProducers record.ProducerID = 3 // producer 0 is idempotent, and the others are transactional
)

type forkNode struct {
	*single
	log idealLog
	// partial means that its producer state came from a log with deleted or compacted records.
	partial bool
	// truncatedCompacted means that this process has truncated a compacted log.
	truncatedCompacted bool
	// compactedSource is the log of the leader from which it last copied compacted records.
	compactedSource idealLog
}

type forks struct {
	*statetest.Case
	nodes         []*forkNode
	leader        *forkNode
	state         metadata.Partition
	committed     idealLog
	everCommitted map[*producer.Batch]bool // also those that an unclean election has given up
	deletes       bool
}

func newForks(c *statetest.Case, deletes bool, policy string) *forks {
	f := &forks{Case: c, deletes: deletes, everCommitted: map[*producer.Batch]bool{}}
	f.state = metadata.Partition{Topic: clusterTopic.ID, Replicas: []metadata.NodeID{1, 2, 3, witness}}
	for _, id := range f.state.Replicas[:3] {
		s := newUnassigned(c.T, "cleanup.policy="+policy, "delete.retention.ms=100", "min.cleanable.dirty.ratio=0.1")
		s.id = id
		s.at.Now++ // a replica takes a pause that ends at instant 0 for none, and no real append completes then
		s.start()
		f.nodes = append(f.nodes, &forkNode{single: s})
	}
	f.elect(f.nodes[0])
	return f
}

func TestGeneratedForksAndRecovery(t *testing.T) {
	statetest.Check(t, 3, func(c *statetest.Case) {
		f := newForks(c, c.OneIn(3), statetest.Pick(c, "delete", "compact,delete"))
		do := statetest.Do
		onNode := func(act func(*forkNode)) func() { return func() { act(statetest.Pick(c, f.nodes...)) } }
		c.Run(80, f.check,
			do("write", 6, f.writeSome),
			do("commit", 4, f.commit),
			do("fetch", 4, onNode(f.fetch)),
			do("catch up", 3, onNode(f.catchUp)),
			do("elect", 3, onNode(f.elect)),
			do("wait", 3, onNode(func(n *forkNode) { n.wait(1000) })),
			do("checkpoint", 2, onNode((*forkNode).checkpoint)),
			do("restart", 1, onNode(f.restart)),
			do("cut the power", 1, onNode(f.cutPower)),
			do("fill the disk", 1, f.rejectWrites),
			do("delete records", 1, f.deleteRecords),
			do("compare logs", 1, f.checkCandidacies),
		)
		for _, n := range f.nodes {
			f.catchUp(n)
			f.elect(n)
			f.commitTo(f.leader.log.end())
			f.check()
		}
	}, "fork", "truncated marker", "truncated committed records", "open transaction", "lost tail", "compacted log", "reset log")
}

// The snapshot at the old log start outlives the truncation, and its high watermark is above the new records.
func TestGeneratedTruncationsBelowTheLogStart(t *testing.T) {
	statetest.Check(t, 1, func(c *statetest.Case) {
		f := newForks(c, true, "delete")
		former, lagging := f.nodes[0], f.nodes[1]
		f.writeSome()
		f.catchUp(lagging)
		f.writeSome()
		f.commitTo(former.log.end())
		f.deleteRecords()
		start := former.partition().View.Start()
		f.elect(lagging)
		f.writeSome()
		f.catchUp(former)
		c.Reached("lower log start", former.partition().View.Start() < start)
		f.restart(former)
		f.check()

		f.commitTo(lagging.log.end())
		f.write(0)
		lagging.checkpoint()
		committed := lagging.partition().Replica.HighWatermark()
		f.write(0)
		f.restart(lagging)
		c.Require(lagging.partition().Replica.HighWatermark() == committed, "the saved high watermark %d is lost", committed)
	}, "lower log start")
}

// A truncation rebuilds the producers from only some of their batches, and the next one reaches the others.
func TestGeneratedRepeatedTruncations(t *testing.T) {
	statetest.Check(t, 4, func(c *statetest.Case) {
		f := newForks(c, false, "delete")
		former, lastID := f.nodes[0], statetest.Between(c, 0, forkProducers-1)
		for _, n := range slices.Backward(f.nodes) {
			for range 1 + c.IntN(20) {
				f.write(statetest.Between(c, 0, lastID))
			}
			f.catchUp(n)
			if c.OneIn(2) {
				f.commit()
			}
		}
		for i, n := range f.nodes[1:] {
			if c.OneIn(2) {
				former.checkpoint()
				f.restart(former)
			}
			c.Reached("rebuild before another truncation", i == 0 && !former.partition().Producers.CanTruncate(n.log.end()))
			f.elect(n)
			f.catchUp(former)
			f.check()
		}
	}, "rebuild before another truncation")
}

func TestEmptiedFollowerKeepsOnlyVerifiableProducers(t *testing.T) {
	statetest.Check(t, 1, func(c *statetest.Case) {
		f := newForks(c, true, "delete")
		emptied, forked, inSync := f.nodes[0], f.nodes[1], f.nodes[2]
		f.elect(forked)
		for range 4 {
			f.write(0)
		}
		for range 2 { // the deletion leaves only the second epoch in the cache
			f.elect(emptied)
			f.write(1)
		}
		f.commitTo(emptied.log.end())
		f.catchUp(inSync)
		f.deleteBelow(emptied.log.end())

		f.elect(inSync)
		f.restart(emptied)
		f.catchUp(emptied)
		p := emptied.partition()
		c.Require(p.Replica.Empty(), "the follower refetches its log after a clean election")
		c.Require(p.Producers.Status(1) == inSync.log.status(1), "the follower loses a producer after a clean election")

		f.elect(forked)
		f.catchUp(emptied)
		f.restart(emptied)
		for id := range forkProducers {
			got, want := emptied.partition().Producers.Status(id), forked.log.status(id)
			c.Require(got == want, "producer %d is %+v after an unclean election, want %+v", id, got, want)
		}
	})
}

func TestGeneratedHalfCopiesOfACompactedLog(t *testing.T) {
	statetest.Check(t, 1, func(c *statetest.Case) {
		f := newForks(c, false, "compact,delete")
		first, second, copying := f.nodes[0], f.nodes[1], f.nodes[2]
		for range 2 {
			f.catchUp(second)
			for range 12 {
				f.write(0)
			}
		}
		f.commitTo(first.log.end())
		first.wait(1000)
		f.fetch(copying)
		copied := copying.log.end()
		f.Reached("half a copy", copied < copying.partition().View.Compaction().Reach)

		f.elect(first)
		f.fetch(copying)
		c.Require(copying.log.end() >= copied, "the copy starts again after a clean election")

		f.elect(second)
		for second.log.end() < first.log.end() {
			f.write(0)
		}
		f.catchUp(copying)
		f.elect(copying)
		f.commitTo(f.leader.log.end())
		f.check()
	}, "half a copy")
}

// assign gives a node the partition's state.
func (f *forks) assign(n *forkNode, recovered *storage.RecoveredLog) {
	state := f.state
	image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
		&metadata.SetFeatureLevel{Level: metadata.NewestLevel}, &metadata.ProducerIDs{Next: n.nextID}, &metadata.AddTopic{ID: state.Topic, Name: "t"}, &state,
	})
	n.must(err)
	n.table.SetImage(image)
	n.table.Assign(Assignment{Topic: n.topic, Partition: &state, MinISR: 2}, recovered, n.at, &n.out)
	n.run()
}

func (f *forks) beginEpoch(leader metadata.NodeID, isr ...metadata.NodeID) {
	f.state.Leader, f.state.ISR = leader, isr
	f.state.LeaderEpoch++
	f.state.Epoch++
	for _, n := range f.nodes {
		f.assign(n, nil)
	}
}

// elect makes a node the leader, by an unclean election if it lacks committed records.
func (f *forks) elect(n *forkNode) {
	if p := n.partition(); p != nil && p.View.End() < p.View.Compaction().Reach {
		return // half a copy of a compacted log is no prefix of any history
	}
	if end := n.log.end(); end > 0 && n.log[end-1].Next > end {
		return // it was reset within a batch, and the reference has only whole ones
	}
	if slices.ContainsFunc(f.nodes, func(other *forkNode) bool { return reopensTransaction(n, other) }) {
		return // that replica keeps the outcome, as guarantees.md says
	}
	f.Logf("  node %d leads after epoch %d", n.id, f.state.LeaderEpoch)
	f.leader = n
	hasGivenUp := len(n.log) > 0 && n.log.common(f.committed) < n.partition().Replica.HighWatermark()
	if hasGivenUp || n.log.common(f.committed) < f.committed.end() {
		f.checkCommittedRecordsStay()
		f.state.UncleanEpoch, f.committed = f.state.LeaderEpoch+1, n.log[:n.partition().Replica.HighWatermark()]
	}
	f.beginEpoch(n.id, n.id, witness)
}

// reopensTransaction reports whether a replica has copied compacted records of a transaction without its marker, and the leader
// has records of that transaction, but not that marker.
func reopensTransaction(leader, n *forkNode) bool {
	for id := range forkProducers {
		txn := n.log.status(id)
		if !txn.Open || txn.First >= min(n.partition().View.Compaction().Reach, n.log.common(leader.log)) {
			continue
		}
		if applied := n.compactedSource.markerAfter(txn.First, id); applied != nil && applied != leader.log.markerAfter(txn.First, id) {
			return true
		}
	}
	return false
}

func (f *forks) writeSome() {
	for range 1 + f.IntN(6) {
		f.write(statetest.Between(f.Case, 0, forkProducers-1))
	}
}

// write appends a producer's next batch, or a marker.
func (f *forks) write(id record.ProducerID) {
	n := f.leader
	last, next := n.log.status(id), record.Producer{ID: id}
	next.Epoch = max(last.Epoch, 0)
	if batches := n.log.batches(id); len(batches) > 0 && batches[0].Epoch == next.Epoch {
		next.BaseSequence = batches[0].Last + 1
	}
	var b record.Batch
	records := make(idealLog, 1)
	if id > 0 && f.OneIn(3) {
		marker := record.Marker{Commit: f.OneIn(2), CoordinatorEpoch: int32(f.state.LeaderEpoch), Decision: n.log.end() + 1}
		b = record.NewMarker(id, next.Epoch+statetest.Pick[record.ProducerEpoch](f.Case, 0, 0, 1), marker, n.at.Wall)
		n.table.AppendLocal(LocalAppend{Topic: "t", Batch: slices.Clone(b)}, n.at, &n.out)
	} else {
		builder := record.NewBuilder()
		records = make(idealLog, 1+f.IntN(2))
		for i := range records {
			records[i].key, records[i].tombstone = fmt.Sprint(f.IntN(8)), f.OneIn(4)
			builder.Append(n.at.Wall, []byte(records[i].key), map[bool][]byte{false: {1}}[records[i].tombstone])
		}
		b = builder.Build(record.Options{Producer: &next, Transactional: id > 0})
		n.produceBatch(slices.Clone(b))
	}
	if n.verify(nil); n.partition().Replica.LogEnd() == n.log.end() {
		f.Require(n.partial, "the leader rejects %+v", producer.BatchOf(b))
		return
	}
	b.Assign(n.log.end(), f.state.LeaderEpoch)
	batch := producer.BatchOf(b)
	f.Logf("  %v", batch)
	for i := range records {
		records[i].Batch, records[i].leaderEpoch = &batch, f.state.LeaderEpoch
	}
	n.log = slices.Concat(n.log, records)
}

func (f *forks) commit() {
	if log := f.leader.log; len(log) > 0 {
		f.commitTo(log[max(0, len(log)-statetest.Pick(f.Case, 1, 1, 1+f.IntN(8)))].Next)
	}
}

func (f *forks) commitTo(end record.Offset) {
	n, report := f.leader, ProgressTo{To: f.leader.id, Log: clusterLog, LeaderEpoch: f.state.LeaderEpoch, Durable: end}
	n.table.Progress(witness, GroupProgress(witness, 1, []ProgressTo{report})[0].Req, n.at, &n.out)
	n.run()
	f.Require(n.partition().Replica.HighWatermark() >= end, "offset %d does not commit", end)
	f.committed = n.log[:max(end, f.committed.end())]
	for _, r := range f.committed {
		f.everCommitted[r.Batch] = true
	}
}

// exchange sends one Fetch of a follower, and gives it the response.
func (f *forks) exchange(n *forkNode) {
	cfg := fetcher.DefaultConfig()
	cfg.Self, cfg.PartitionMaxBytes = n.id, statetest.Pick[int32](f.Case, 1, 1<<20, 1<<20)
	client, leader := fetcher.New(cfg), f.leader
	client.SetBrokerEpoch(1)
	client.Follow(fetcher.Follow(n.out.Follow[len(n.out.Follow)-1]), n.at.Now)
	var out fetcher.Output
	if client.Wake(n.at.Now, &out); len(out.Calls) == 0 { // it backs off
		n.wait(1000)
		return
	}
	call := out.Calls[0]
	call.Req.MaxWaitMillis, leader.out.Replies = 0, nil
	leader.table.Fetch(wire.Caller{Conn: uint64(n.id)}, &wire.Request{Body: call.Req, Peer: n.id}, leader.at, &leader.out)
	leader.run()
	var frame wire.Frame
	n.must(frame.Append(1, leader.out.Replies[0].Response.Body))
	resp, err := wire.DecodeResponse(call.Req, contentsOf(f.T, &frame)[4:])
	n.must(err)
	f.Logf("  node %d at %d gets%s", n.id, n.log.end(), fetchedText(resp.(*wire.Fetched)))
	client.HandleResponse(leader.id, call.Seq, resp.(*wire.Fetched), nil, n.at.Now, &out)
	for _, r := range out.Received {
		if r.Compaction.Reach > n.log.end() {
			n.partial, n.compactedSource = true, leader.log
		}
		n.table.Received(r.From, r.LeaderEpoch, &r.FetchedPartition, n.at, &n.out)
	}
}

func (f *forks) fetch(n *forkNode) {
	if n == f.leader {
		return
	}
	highWatermark := n.partition().Replica.HighWatermark()
	if f.exchange(n); f.OneIn(8) {
		n.checkpoint() // while the append or the truncation is in flight
	}
	n.run()
	f.Reached("truncated committed records", n.partition().View.End() < highWatermark)
	f.followLog(n)
}

// followLog checks how a fetch has changed a follower's log, and changes the reference likewise.
func (f *forks) followLog(n *forkNode) {
	view, source := n.partition().View, f.leader.log
	end, common := view.End(), n.log.common(source)
	isCleaned := f.deletes || n.topic.Config.Compact
	isEmptied := view.Start() == end && len(n.log) > 0 && end <= source.end() && isCleaned
	// A log that is emptied but keeps its last epoch continues its own history, until a leader has compared that epoch.
	keepsHistory := common < end && end <= n.log.end() && n.partition().Replica.EpochOf(end-1) == n.log[end-1].leaderEpoch
	switch {
	case isEmptied && !keepsHistory, view.Start() > n.log.end():
		f.Reached("reset log", true)
		n.log, n.partial = source[:end], true
	case end < n.log.end():
		// A leader does not know the epochs of the records that it has deleted.
		isDeleted := common <= f.leader.partition().View.Start()
		f.Require(end >= common || isDeleted, "node %d truncates to %d, but the logs agree up to %d", n.id, end, common)
		f.Reached("fork", common < source.end())
		f.Reached("truncated marker", slices.ContainsFunc(n.log[end:], func(r idealRecord) bool { return r.IsMarker }))
		n.log, n.partial = n.log[:end], n.partial || view.Start() > 0 || view.Compaction().Reach > 0
		n.truncatedCompacted = n.truncatedCompacted || view.Compaction().Reach > 0
	case end > n.log.end() || n.partition().Replica.Matched():
		n.log, n.partial = source[:end], n.partial || common < n.log.end()
	}
}

func (f *forks) catchUp(n *forkNode) {
	for i := 0; n != f.leader && (i == 0 || !n.partition().Replica.Matched() || n.log.end() < f.leader.log.end()); i++ {
		f.Require(i < 20+2*len(f.leader.log), "node %d does not catch up", n.id)
		f.fetch(n)
	}
}

func (n *forkNode) checkpoint() {
	n.out.Jobs = append(n.out.Jobs, job.BeginCheckpoint{Snapshots: n.table.Snapshots()}, job.FinishCheckpoint{})
	n.run()
}

// crash loses the node's unsynced writes, and recovers it.
func (f *forks) crash(n *forkNode) {
	f.Logf("  node %d crashes", n.id)
	n.disk, n.out, n.held = n.disk.Crash(f.Rand), Output{}, false
	n.truncatedCompacted = false
	if f.assign(n, n.start()); n == f.leader {
		f.beginEpoch(n.id, n.id, witness)
	}
}

func (f *forks) restart(n *forkNode) {
	// Such a truncation rebuilds the producers from the log, whereas an older checkpoint still knows the batches that
	// compaction has removed. Both states are correct; cutPower covers the recovery of the older one.
	if n.truncatedCompacted {
		n.checkpoint()
	}
	want := n.partition().Producers.Hash(n.log.end())
	f.crash(n)
	f.Require(n.partition().Producers.Hash(n.log.end()) == want, "node %d recovers other producers than it had", n.id)
}

// cutPower interrupts appends or a truncation, and a checkpoint behind them.
func (f *forks) cutPower(n *forkNode) {
	synced := n.log.end()
	if n.held = true; n == f.leader {
		f.writeSome()
	} else {
		f.exchange(n)
	}
	n.checkpoint()
	n.disk.CutPowerAt(f.Int64N(20), f.Uint64())
	for _, j := range n.out.Jobs {
		if job.Run(n.jobs, []job.Job{j})[0].Err != nil {
			break
		}
	}
	if f.crash(n); n != f.leader {
		f.followLog(n)
		return
	}
	end := n.partition().View.End()
	f.Require(end >= synced, "the log ends at %d, but was synced up to %d", end, synced)
	f.Reached("lost tail", end < n.log.end())
	n.log = n.log[:end]
}

// rejectWrites fails some appends after a checkpoint has captured their producers.
func (f *forks) rejectWrites() {
	n, before := f.leader, f.leader.log
	n.held = true
	f.writeSome()
	jobs := n.out.Jobs
	if n.out.Jobs = nil; f.OneIn(2) {
		n.checkpoint()
	}
	for _, j := range jobs {
		n.table.Done(job.Result{Job: j, Err: storage.ErrNoSpace}, n.at, &n.out)
	}
	n.log, n.held = before, false
	n.wait(1000)
}

func (f *forks) deleteRecords() {
	if p := f.leader.partition(); f.deletes {
		f.deleteBelow(statetest.Between(f.Case, p.View.Start(), p.Replica.HighWatermark()))
	}
}

func (f *forks) deleteBelow(offset record.Offset) {
	n := f.leader
	f.Logf("  below %d", offset)
	topic := kmsg.DeleteRecordsRequestTopic{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: int64(offset)}}}
	req := &kmsg.DeleteRecordsRequest{TimeoutMillis: 1000, Topics: []kmsg.DeleteRecordsRequestTopic{topic}}
	n.table.DeleteRecords(wire.Caller{}, &wire.Request{Body: req, Peer: wire.NoPeer}, n.at, &n.out)
	n.run()
}
