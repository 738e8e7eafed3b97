package replica_test

// This model runs the production replicas, controller and comparison of logs for one partition. Disks and the network
// are lists. Every batch has one record, so by invariant A of PROTOCOL.md the leader epochs of a log identify its records.

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/storage/record"
)

// epochLog has the leader epoch of each record.
type epochLog []record.LeaderEpoch

// common returns the length of the common prefix of two logs.
func (l epochLog) common(other epochLog) (n int) {
	for n < min(len(l), len(other)) && l[n] == other[n] {
		n++
	}
	return n
}

func (l epochLog) has(prefix epochLog) bool { return l.common(prefix) == len(prefix) }

func (l epochLog) epochs() (starts []replica.EpochStart) {
	for i, epoch := range l {
		if i == 0 || epoch != l[i-1] {
			starts = append(starts, replica.EpochStart{Epoch: epoch, Start: record.Offset(i)})
		}
	}
	return starts
}

type message struct {
	from, to *node // to is from for an exchange with the controller
	deliver  func()
}

type world struct {
	*statetest.Case
	control
	now   clock.Instant
	nodes []*node
	net   []message

	allowsUnclean bool
	damagesDisks  bool
	damaged       *node // the one node whose disk has lost records, until it is in sync again
	everDamaged   bool

	committed epochLog
	// trustedFrom is the epoch of the last election that was allowed to lose records. Earlier leaders' commits are void.
	trustedFrom record.LeaderEpoch
}

func TestGeneratedHistoriesKeepCommittedRecords(t *testing.T) {
	statetest.Check(t, 20, func(c *statetest.Case) {
		w := &world{Case: c, now: 1, allowsUnclean: c.OneIn(4)}
		w.damagesDisks = !w.allowsUnclean && c.OneIn(2)
		w.bootstrap()
		w.flow(w.nodes, 3)
		do := statetest.Do
		onNode := func(f func(*node)) func() { return func() { f(statetest.Pick(c, w.nodes...)) } }
		onSome := func(f func(*node)) func() { return func() { each(w.some(), f) } }
		c.Run(150, w.check,
			do("produce", 6, func() { each(w.nodes, (*node).produce) }),
			do("run a job", 4, onSome((*node).runJob)),
			do("fill a disk", 1, onNode((*node).failJob)),
			do("fetch", 4, onSome((*node).fetch)),
			do("apply metadata", 4, onSome((*node).apply)),
			do("deliver", 4, w.deliverAny),
			do("lose messages", 1, w.loseMessages),
			do("flow", 4, func() { w.flow(w.some(), 1+c.IntN(4)) }),
			do("replicate", 4, func() { w.replicate(w.some()) }),
			do("wait", 3, func() { w.wait(statetest.Pick[time.Duration](c, 60, 250, 600, 1100) * time.Millisecond) }),
			do("heartbeat", 4, onSome((*node).heartbeat)),
			do("fence", 1, onNode(func(n *node) { w.fence(n) })),
			do("fail over", 2, w.failOver),
			do("restart", 1, onNode((*node).restart)),
			do("restart together", 1, w.restartTogether),
			do("shut down", 1, onNode(func(n *node) { n.stopping = c.OneIn(2) || n.stopping })),
			do("back up", 1, onSome(func(n *node) { n.backup, n.backupHW = n.disk, n.r.HighWatermark() })),
			do("corrupt", 1, onNode((*node).corruptLog)),
			do("elect", 1, w.electOnRequest),
			do("lose the members", 2, w.loseMembers),
			do("configure", 1, w.configure),
			do("reassign", 1, w.reassign),
			do("complete a reassignment", 2, w.completeReassignment),
		)
		w.checkConverges()
	}, "fork", "fork of several epochs", "longer but older log", "lost tail", "restored disk", "outdated report",
		"comparison under ISR commit", "comparison under quorum commit", "unclean election")
}

func each(nodes []*node, f func(*node)) {
	for _, n := range nodes {
		f(n)
	}
}

// some draws about two thirds of the nodes, in any order.
func (w *world) some() (nodes []*node) {
	for _, i := range w.Perm(len(w.nodes)) {
		if !w.OneIn(3) {
			nodes = append(nodes, w.nodes[i])
		}
	}
	return nodes
}

func (w *world) deliver(i int) {
	m := w.net[i]
	w.net = slices.Delete(w.net, i, i+1)
	m.deliver()
}

func (w *world) deliverAny() {
	if len(w.net) > 0 {
		w.deliver(w.IntN(len(w.net)))
	}
}

// loseMessages drops some messages between nodes.
func (w *world) loseMessages() {
	w.net = slices.DeleteFunc(w.net, func(m message) bool { return m.from != m.to && w.OneIn(2) })
}

// exchange delivers the messages between some nodes, or else between them and the controller.
func (w *world) exchange(nodes []*node, withController bool) {
	for i := 0; i < len(w.net); {
		m := w.net[i]
		if connected := slices.Contains(nodes, m.from) && slices.Contains(nodes, m.to); connected && (m.from == m.to) == withController {
			w.deliver(i)
		} else {
			i++
		}
	}
}

// replicate runs one round of replication between some nodes, without the controller.
func (w *world) replicate(nodes []*node) {
	each(nodes, (*node).sync)
	each(nodes, (*node).fetch)
	w.exchange(nodes, false)
	each(nodes, (*node).sync)
	w.exchange(nodes, false)
}

// consult lets some nodes talk only to the controller.
func (w *world) consult(nodes []*node) {
	each(nodes, (*node).applyAll)
	each(nodes, (*node).heartbeat)
	w.exchange(nodes, true)
	each(nodes, (*node).applyAll)
}

func (w *world) flow(nodes []*node, rounds int) {
	for range rounds {
		w.consult(nodes)
		w.replicate(nodes)
		w.check()
	}
}

// failOver builds forks: each leader in turn writes records that few followers get.
func (w *world) failOver() {
	for range 1 + w.IntN(3) {
		if id := w.latest().Leader; id != metadata.NoNode {
			leader := w.nodes[id]
			for range w.IntN(3) {
				leader.produce()
			}
			w.replicate([]*node{leader, statetest.Pick(w.Case, leader, statetest.Pick(w.Case, w.nodes...))})
			w.fence(leader)
		}
		w.consult(w.some())
		w.check()
	}
}

// loseMembers leaves only replicas that need an unclean election, if the topic may have one.
func (w *world) loseMembers() {
	if !w.allowsUnclean {
		return
	}
	var members, others []*node
	for _, n := range w.nodes {
		if p := w.latest(); slices.Contains(p.ISR, n.Self) || slices.Contains(p.ELR, n.Self) {
			members = append(members, n)
		} else {
			others = append(others, n)
		}
	}
	w.fence(members...)
	w.consult(others)
	w.electOnRequest()
}

func (w *world) restartTogether() {
	nodes := statetest.Pick(w.Case, w.some(), w.nodes)
	w.fence(nodes...)
	each(nodes, (*node).restart)
}

func (w *world) wait(d time.Duration) {
	w.now = w.now.Add(d)
	for _, n := range w.nodes {
		if n.r.NextWake(&n.Node) <= w.now {
			n.r.Wake(&n.Node, w.now, &n.out)
			n.act()
			w.Require(n.r.NextWake(&n.Node) > w.now, "node %d is due again at once", n.Self)
		}
	}
	w.reports.Retry(w.now, func() { w.commit(w.controller.ElectLeaderless(w.latest().image)) })
}

// observeCommits compares a replica's high watermark with the records that are committed, to which a leader may add.
func (w *world) observeCommits(n *node) {
	if n.r.Epoch() < w.trustedFrom || !n.r.IsActiveLeader() && !n.r.Matched() {
		return
	}
	claimed := n.disk[:n.r.HighWatermark()]
	// A follower keeps the high watermark of an earlier leader, as far as the new one has those records.
	predatesLoss := n.r.Following() && len(claimed) > 0 && claimed[len(claimed)-1] < w.trustedFrom
	if predatesLoss || w.committed.has(claimed) {
		return
	}
	w.Require(n.r.Leading(), "follower %d takes %v for committed, but only %v is", n.Self, claimed, w.committed)
	w.Require(claimed.has(w.committed), "leader %d commits %v over %v", n.Self, claimed, w.committed)
	if w.committed = claimed; w.trustedFrom == 0 && !w.everDamaged {
		w.checkCopies(n)
	}
}

// checkCopies requires a write quorum across racks for a leader's new commit.
func (w *world) checkCopies(leader *node) {
	v, copies := leader.view(), 0
	spansRacks, needsRacks := false, false
	for _, n := range w.nodes {
		needsRacks = needsRacks || n.rack != leader.rack && slices.Contains(v.ISR, n.Self)
		if n.disk.has(w.committed) {
			copies++
			spansRacks = spansRacks || n.rack != leader.rack
		}
	}
	w.Require(!v.Quorum.Active() || v.Quorum.Epoch == v.LeaderEpoch, "%v commits under an earlier declaration", v.Partition)
	want := len(v.ISR)
	if v.quorumCommit {
		want = min(want, max(len(v.Replicas)-len(v.Adding), len(v.Replicas)-len(v.Removing))/2+1)
	}
	w.Require(copies >= want, "%v commits with %d copies, but its write quorum is %d", v.Partition, copies, want)
	w.Require(copies >= v.minISR, "%v commits with %d copies, but min.insync.replicas is %d", v.Partition, copies, v.minISR)
	w.Require(spansRacks || !needsRacks, "%v commits in one rack", v.Partition)
}

// checkElection requires that a new leader has every committed record that a permitted candidate holds.
func (w *world) checkElection(old, p *metadata.Partition) {
	winner, unclean := w.nodes[p.Leader], p.UncleanEpoch == p.LeaderEpoch
	kept := winner.disk.common(w.committed)
	w.Reached("unclean election", unclean)
	w.Require(!unclean || w.allowsUnclean, "unclean election of %v", p)
	mayLoseRecords := unclean || w.damaged != nil
	w.Require(kept == len(w.committed) || mayLoseRecords, "a clean election loses records: %v has %v, but %v is committed", p, winner.disk, w.committed)
	for _, n := range w.nodes {
		permitted := slices.Contains(slices.Concat(old.ISR, old.ELR), n.Self) && n != w.damaged
		if unclean {
			permitted = old.UncleanEpoch == 0 && n.hasReported(old) && winner.hasReported(old)
		}
		if permitted && n.disk.common(w.committed) > kept {
			// PROTOCOL.md states this limit: only a high watermark can outrank records of a later epoch.
			mayMislead := unclean || winner == w.damaged && winner.hasReported(old)
			const logs = "%v has %v, but node %d has %v of the committed %v"
			w.Require(mayMislead, "a clean election skips a better candidate: "+logs, p, winner.disk, n.Self, n.disk, w.committed)
			w.Require(w.looksNewer(winner, old), "the reported logs do not justify the winner: "+logs, p, winner.disk, n.Self, n.disk, w.committed)
			w.Reached("uncommitted epoch that no high watermark disproves", true)
		}
	}
	if unclean || kept < len(w.committed) {
		w.committed, w.trustedFrom = nil, p.LeaderEpoch
		winner.corrupt = winner.corrupt && !unclean // it continues with what it has salvaged
	} else if w.damaged != nil { // a deposed leader may still count on what that disk has lost
		w.trustedFrom = p.LeaderEpoch
	}
}

// looksNewer reports whether a log with more committed records ends in an earlier epoch than the winner's, and has no
// high watermark within that.
func (w *world) looksNewer(winner *node, p *metadata.Partition) bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool {
		isBetter := n.hasReported(p) && n.disk.common(w.committed) > winner.disk.common(w.committed)
		return isBetter && n.reported.LastEpoch < winner.reported.LastEpoch && n.reported.HighWatermark <= winner.reported.LastEpochStart
	})
}

// check asserts invariants B and E of PROTOCOL.md.
func (w *world) check() {
	w.checkPendingProposals()
	p, behind := w.latest(), 0
	for _, n := range w.nodes {
		inSync, complete := slices.Contains(p.ISR, n.Self), n.disk.has(w.committed)
		if repaired := inSync && complete && !n.corrupt; n == w.damaged && repaired && n.r.Matched() {
			w.damaged = nil
		}
		if !complete && (inSync || slices.Contains(p.ELR, n.Self) && n != w.damaged) {
			behind++
		}
		if n.r.Leading() && n.r.Epoch() >= w.trustedFrom {
			mayServe := n.r.IsActiveLeader() && n.r.HighWatermarkCurrent() && (w.now < n.leaseEnd || n.r.Epoch() == p.LeaderEpoch)
			w.Require(!mayServe || int(n.r.HighWatermark()) >= len(w.committed), "node %d serves stale reads", n.Self)
		}
	}
	w.Require(behind <= int(p.Quorum.MaxBehind), "%d members of %v lack some of %v", behind, p.Partition, w.committed)
}

// checkConverges ends the faults, and requires that all replicas commit the same log.
func (w *world) checkConverges() {
	w.damagesDisks = false
	for _, n := range w.nodes {
		if n.corrupt || n.stopping {
			n.restart()
		}
	}
	for round := 0; !w.hasConverged(); round++ {
		w.Require(round < 100, "%v does not converge", w.latest().Partition)
		if p := w.latest(); w.everDamaged && len(p.ISR)+len(p.ELR) <= int(p.Quorum.MaxBehind) {
			w.allowsUnclean = true // too few members have kept their logs
			w.request(&kmsg.ElectLeadersRequest{ElectionType: 1})
		}
		w.flow(w.nodes, 1)
		w.wait(200 * time.Millisecond)
		w.completeReassignment()
	}
	for _, n := range w.nodes {
		w.Require(len(n.produces) == 0 || n.known < len(w.views), "node %d never completes %v", n.Self, n.produces)
	}
}

func (w *world) hasConverged() bool {
	p := w.latest()
	return len(p.ISR) == len(p.Replicas) && !p.Reassigning() && !slices.ContainsFunc(p.Replicas, func(id metadata.NodeID) bool {
		n := w.nodes[id]
		return n.known < len(w.views) || !slices.Equal(n.log, w.committed) || int(n.r.HighWatermark()) < len(n.log)
	})
}
