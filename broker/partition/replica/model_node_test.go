package replica_test

// This file stands in for package partition: it connects one production replica to the model's disk and network.

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller/candidate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

type node struct {
	replica.Node
	w                  *world
	r                  *replica.Replica
	out                replica.Output
	rack               string
	process, directory byte
	known              int // how many views it has applied
	stopping           bool
	leaseEnd           clock.Instant
	epochBeganAt       clock.Instant
	produces           map[replica.Ticket]produce

	// Logs are never changed in place. log is disk with the appends in flight.
	log, disk, backup epochLog
	savedHW, backupHW record.Offset
	jobs              []diskJob
	corrupt           bool // the process knows that it cannot read its log

	reported   candidate.Log // the last report that the controller has received
	reportedBy metadata.BrokerEpoch
}

// produce is a request without a response.
type produce struct {
	log     epochLog // up to its record
	acksAll bool
}

type diskJob struct {
	result    epochLog
	truncates bool
	fails     bool
}

var oneRecord = record.NewBuilder().Append(1, nil, nil).Build(record.Options{})

func (n *node) view() *view { return n.w.views[n.known-1] }

func (n *node) send(to *node, deliver func()) { n.w.net = append(n.w.net, message{n, to, deliver}) }

// sendRepeatable sometimes adds a copy of the message that only deliverAny delivers, and so is very late.
func (n *node) sendRepeatable(to *node, deliver func()) {
	if n.send(to, deliver); n.w.OneIn(8) {
		n.send(nil, deliver)
	}
}

func (n *node) boot() {
	n.r = replica.New(0, record.Offset(len(n.disk)), n.savedHW, n.disk.epochs())
	n.log, n.jobs, n.known, n.produces = n.disk, nil, len(n.w.views)-1, map[replica.Ticket]produce{}
	n.apply()
}

// restart crashes the process, perhaps damages its disk, and starts another.
func (n *node) restart() {
	w := n.w
	w.fence(n) // the controller registers no process beside an unfenced one
	n.savedHW = statetest.Pick(w.Case, n.savedHW, n.r.HighWatermark())
	for _, j := range n.jobs[:w.IntN(len(n.jobs)+1)] {
		n.write(j)
	}
	w.Reached("lost tail", len(n.disk) < len(n.log))
	if w.damagesDisks && w.damaged == nil && w.OneIn(2) {
		w.damaged, w.everDamaged = n, true
		switch w.IntN(4) {
		case 0:
			n.disk, n.backup, n.directory = nil, nil, n.directory+1
		case 1:
			n.disk = n.disk[:w.IntN(len(n.disk)+1)]
		default:
			n.disk, n.savedHW = n.backup, n.backupHW
			w.Reached("restored disk", !n.disk.has(w.committed))
		}
		n.savedHW = min(n.savedHW, record.Offset(len(n.disk)))
	}
	w.Logf("  node %d restarts with %v, damaged: %t", n.Self, n.disk, n == w.damaged)
	n.stopping, n.leaseEnd = false, 0
	n.register()
	n.boot()
}

func (n *node) corruptLog() {
	if w := n.w; w.damagesDisks && w.damaged == nil && n.r.Following() {
		w.damaged, w.everDamaged, n.corrupt = n, true, true
		n.r.ClearMatched()
	}
}

// apply applies the next view.
func (n *node) apply() {
	if n.known == len(n.w.views) {
		return
	}
	v, now := n.w.views[n.known], n.w.now
	n.Brokers = v.brokers
	n.r.Wake(&n.Node, now, &n.out)
	n.act()
	if n.known++; v.LeaderEpoch > n.r.Epoch() {
		n.epochBeganAt = now
	}
	if slices.Contains(v.Replicas, n.Self) {
		n.r.Assigned(&replica.PartitionState{
			Leader: v.Leader, LeaderEpoch: v.LeaderEpoch, Epoch: v.Epoch, Replicas: v.Replicas, ISR: v.ISR, ELR: v.ELR, MinISR: v.minISR,
			Recovering: v.Recovering, Adding: v.Adding, Removing: v.Removing, Quorum: v.Quorum, QuorumCommit: v.quorumCommit,
		}, &n.Node, now, &n.out)
		n.r.SetMinISR(v.minISR, &n.Node, now, &n.out)
		n.r.SetQuorumCommit(v.quorumCommit, &n.Node, now, &n.out)
	} else {
		n.r.Resign(replica.ErrNotLeader, &n.out)
	}
	n.act()
}

func (n *node) applyAll() {
	for n.known < len(n.w.views) {
		n.apply()
	}
}

// act checks and performs the replica's output.
func (n *node) act() {
	w, out := n.w, n.out
	n.out = replica.Output{}
	w.observeCommits(n)
	for _, d := range out.Done {
		p, pending := n.produces[d.Ticket]
		delete(n.produces, d.Ticket)
		if w.Require(pending, "a produce completes twice"); d.Err == nil {
			w.Require(int(d.Base) == len(p.log)-1, "the last record of %v is acknowledged at offset %d", p.log, d.Base)
			w.Require(n.disk.has(p.log), "%v is acknowledged before its sync", p.log)
			w.Require(!p.acksAll || d.Base < n.r.HighWatermark(), "%v is acknowledged before its commit", p.log)
		}
	}
	if out.Propose != nil {
		n.propose(out.Propose)
	}
	if durable, ok := n.r.Progress(&n.Node, w.now); ok {
		w.Require(int(durable) == len(n.disk), "node %d reports offset %d of %v", n.Self, durable, n.disk)
		leader, report := w.nodes[n.r.Leader()], replica.Report{Node: n.Self, BrokerEpoch: n.Epoch, LeaderEpoch: n.r.Epoch(), Durable: durable}
		n.sendRepeatable(leader, func() {
			isOutdated := report.LeaderEpoch != leader.r.Epoch() || report.BrokerEpoch < leader.Brokers[n.Self].Epoch
			accepted := leader.r.HandleProgress(report, &leader.Node, w.now, &leader.out)
			w.Require(!accepted || !isOutdated, "the leader accepts the outdated %+v", report)
			leader.act()
		})
	}
}

// produce appends a record if the node leads, or awaits one of the last as a retry does.
func (n *node) produce() {
	if !n.r.IsActiveLeader() || n.corrupt {
		return
	}
	ticket, acksAll := replica.Ticket(n.w.Uint64()), !n.r.UnderMinISR() && !n.w.OneIn(4)
	acks := replica.AcksAll
	if !acksAll {
		acks = replica.Acks(ticket % 2) // AcksNone or AcksOne
	}
	if end := record.Offset(len(n.log) - n.w.IntN(3)); end > 0 && n.w.OneIn(6) {
		n.produces[ticket] = produce{n.log[:end], acksAll}
		n.r.Await(end-1, end, acks, ticket, &n.out)
		n.act()
		return
	}
	b := slices.Clone(oneRecord)
	_, err := n.r.Produce(b, acks, ticket)
	n.w.Require(err == nil, "produce: %v", err)
	n.log = append(slices.Clip(n.log), b.LeaderEpoch())
	n.jobs, n.produces[ticket] = append(n.jobs, diskJob{result: n.log}), produce{n.log, acksAll}
	if n.w.OneIn(2) {
		n.r.MakeVisible(b.NextOffset())
	}
}

func (n *node) write(j diskJob) {
	switch {
	case j.fails:
	case j.truncates:
		n.disk = n.disk[:min(len(n.disk), len(j.result))]
		n.savedHW, n.corrupt = min(n.savedHW, record.Offset(len(n.disk))), n.corrupt && len(n.disk) > 0
	default:
		n.disk = j.result
	}
}

func (n *node) runJob() {
	if len(n.jobs) == 0 {
		return
	}
	j, retryAt := n.jobs[0], n.w.now.Add(n.Retry)
	n.jobs = n.jobs[1:]
	switch n.write(j); {
	case j.truncates && j.fails:
		n.r.TruncateFailed(retryAt, &n.out)
	case j.truncates:
		n.log = n.disk
		n.r.Truncated(0, record.Offset(len(n.disk)), n.disk.epochs(), &n.out)
	case j.fails:
		n.r.AppendFailed(storage.ErrNoSpace, retryAt, &n.out)
	default:
		n.r.AppendSynced(n.w.now, &n.out)
	}
	n.w.Require(int(n.r.LogEnd()) == len(n.log), "log end %d of %v", n.r.LogEnd(), n.log)
	n.w.Require(slices.Equal(n.r.Epochs(), n.log.epochs()), "epochs %v of %v", n.r.Epochs(), n.log)
	n.act()
}

// failJob rejects the next job and the appends behind it, unless followers may have seen them.
func (n *node) failJob() {
	if len(n.jobs) == 0 || n.jobs[0].fails || n.r.VisibleEnd() > n.r.OnDisk() {
		return
	}
	for i := range n.jobs {
		n.jobs[i].fails = i == 0 || !n.jobs[i].truncates
	}
	n.log = n.disk
	n.runJob()
}

func (n *node) sync() {
	for len(n.jobs) > 0 {
		n.runJob()
	}
}

// fetch reaches the leader at once, and its response may take any time.
func (n *node) fetch() {
	w := n.w
	if !n.r.Following() || n.r.Position(w.now).Paused {
		return
	}
	leader, epoch, position := w.nodes[n.r.Leader()], n.r.Epoch(), n.r.Position(w.now)
	if leader.r.CheckLeader(epoch) != nil || leader.corrupt || !leader.r.IsCurrentFollower(n.Self, n.Epoch, &leader.Node) {
		return
	}
	if n.corrupt {
		n.discardLog(leader)
		return
	}
	match, divergence := leader.r.CheckDivergence(position.Offset, position.Last)
	if match == replica.LogMatchUnknown {
		return
	}
	own, source, highWatermark, process := n.log, leader.log[:leader.r.VisibleEnd()], leader.r.HighWatermark(), n.r
	w.Require((match == replica.LogMatches) == source.has(own), "the leader with %v gives %v the verdict %d", source, own, match)
	if match == replica.LogMatches {
		leader.r.HandleFetch(n.Self, position.Offset)
	}
	leader.checkEndOffset(statetest.Between(w.Case, 0, epoch))
	n.sendRepeatable(leader, func() {
		switch isCurrent := n.r == process && !n.corrupt && slices.Equal(n.log, own); {
		case !isCurrent || !n.r.FetchesFrom(leader.Self, epoch):
		case match == replica.LogDiverges:
			n.truncate(source, divergence)
		default:
			n.r.MarkMatched(highWatermark, &n.out)
			n.appendFetched(source[:min(len(source), len(own)+statetest.Pick(w.Case, 0, 1, 2, 100, 100, 100))])
			n.act()
		}
	})
}

func (n *node) checkEndOffset(epoch record.LeaderEpoch) {
	if len(n.jobs) > 0 {
		return
	}
	wantEpoch := epoch
	wantEnd, _ := slices.BinarySearch(n.log, epoch+1)
	if wantEnd > 0 && epoch < n.r.Epoch() {
		wantEpoch = n.log[wantEnd-1]
	}
	gotEpoch, gotEnd := n.r.EndOffsetFor(epoch)
	n.w.Require(gotEpoch == wantEpoch && int(gotEnd) == wantEnd, "epoch %d of %v ends as epoch %d at %d", epoch, n.log, gotEpoch, gotEnd)
}

func (n *node) appendFetched(log epochLog) {
	var batches []record.Batch
	for offset := len(n.log); offset < len(log); offset++ {
		b := slices.Clone(oneRecord)
		b.Assign(record.Offset(offset), log[offset])
		batches = append(batches, b)
	}
	if len(batches) > 0 {
		err := n.r.AppendFetched(batches)
		n.w.Require(err == nil, "append: %v", err)
		n.log, n.jobs = log, append(n.jobs, diskJob{result: log})
	}
}

func (n *node) truncate(source epochLog, d replica.Divergence) {
	w, common := n.w, n.log.common(source)
	end, losesCommitted, err := n.r.Diverged(d)
	w.Require(err == nil, "%v cannot follow %v: %v", n.log, source, err)
	w.Require(int(end) >= common, "%v is truncated to %d to follow %v", n.log, end, source)
	w.Require(!losesCommitted || w.trustedFrom > 0, "node %d truncates below its high watermark", n.Self)
	if common < len(source) {
		w.Reached("fork", true)
		w.Reached("fork of several epochs", len(n.log[common:].epochs()) > 1)
		w.Reached("fork that takes several truncations", int(end) > common)
		w.Reached("longer but older log", len(n.log) > len(source) && slices.Max(n.log) < slices.Max(source))
	}
	n.jobs = append(n.jobs, diskJob{result: n.log[:end], truncates: true})
}

// discardLog reports a corrupt log, and resets it once the replica cannot be elected.
func (n *node) discardLog(leader *node) {
	allowed := leader.r.HandleCorruptLog(n.Self, n.Epoch, &leader.Node, n.w.now, &leader.out)
	leader.act()
	if allowed && !slices.Contains(slices.Concat(n.view().ISR, n.view().ELR), n.Self) {
		n.w.Reached("discarded log", true)
		n.r.Reset()
		n.jobs = append(n.jobs, diskJob{truncates: true})
	}
}
