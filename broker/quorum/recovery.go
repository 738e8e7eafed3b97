package quorum

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/assert"
)

// A restarted member cannot tell whether its files have lost votes or acknowledged
// entries. So after every start it recovers them from the other voters:
//
//  1. It passes no message to raft until a majority of the voters, not counting itself,
//     has responded to a query. They intersect every majority that it was part of, also
//     one membership change later. The voters are those of the newest response. An
//     observer does the same, since it may have been promoted since its files were written.
//  2. It moves to the highest term in the responses, as if it had voted in it.
//  3. Until its log has caught up with the best log in the responses, it neither
//     campaigns nor votes for a candidate that is behind that log.
//
// With five or more voters, one that has not responded may still be collecting a majority
// that includes a forgotten vote or acknowledgement. So unless all voters or the leader
// have responded, only queries sent two election timeouts after the start count. By then
// that node has given up, unless its process was paused.
//
// Steps 1 and 3 each end after Config.RecoveryWait, because an absent node may never return.
//
// This is the recovery protocol of Viewstamped Replication, except that recovering nodes
// respond too. That lets all nodes restart at once, and is safe while one has lost data.

type recoveryPhase uint8

const (
	recovered  recoveryPhase = iota
	querying                 // step 1; it has no effect until the session is enabled
	catchingUp               // step 3
)

type recovery struct {
	phase     recoveryPhase
	responses []response // at most one per node
	ticks     int        // since the start
	late      bool       // two election timeouts have passed since the start
	// blockedAt is since when only this recovery keeps the node from forming a majority,
	// or clock.Never.
	blockedAt clock.Instant

	// held is the latest message of a leader that could not go to raft. It is tried again
	// when release is set, so that the node need not wait for the next heartbeat.
	held      *Message
	release   bool
	queryFrom clock.Instant // when a held message may cause the next query
}

// add keeps a node's latest response. Any response of an intact node has every entry
// that was committed before the start, so of two from one directory the shorter log counts.
func (r *recovery) add(next response) {
	at := slices.IndexFunc(r.responses, func(old response) bool { return nodeOf(old.id) == nodeOf(next.id) })
	switch {
	case r.phase == recovered:
	case at >= 0:
		old := r.responses[at]
		if old.id == next.id && old.quorum == next.quorum && old.log.last.before(next.log.last) {
			next.log = &logSummary{applied: next.log.applied, last: old.log.last}
		}
		next.late = next.late || old.late
		r.responses[at] = next
	case len(r.responses) < maxMembers:
		r.responses = append(r.responses, next)
	}
}

func (r *recovery) responseOf(n NodeID) *response {
	for i := range r.responses {
		if nodeOf(r.responses[i].id) == n {
			return &r.responses[i]
		}
	}
	return nil
}

func (q *Quorum) isQuerying() bool { return q.recovery.phase == querying && q.session.enabled() }

// Recovering reports whether this node depends on other voters because it has restarted.
func (q *Quorum) Recovering() bool { return q.isQuerying() || q.recovery.phase == catchingUp }

// responseSummary combines the responses with this node's own state.
type responseSummary struct {
	voters    []uint64 // of the newest membership
	applied   position // of that membership
	term      uint64   // the highest
	hasLeader bool     // the leader of that term has responded
	best      position // the last entry of the voters' best log
	holder    NodeID   // a voter with that log

	absent          []NodeID // the other voters that have not responded
	responded, late int      // how many have, and how many of them to a late query
}

func (q *Quorum) summarizeResponses() responseSummary {
	f := responseSummary{voters: q.members.ids(true), applied: position{uint64(q.appliedTerm), uint64(q.applied)}, term: q.hard.term}
	usable := slices.DeleteFunc(slices.Clone(q.recovery.responses), func(r response) bool { return r.forked || !q.isOurs(&r) })
	for _, r := range usable {
		if f.term = max(f.term, r.term); r.log.applied.index > f.applied.index {
			f.voters, f.applied = r.voters, r.log.applied
		}
	}
	for _, r := range usable {
		f.hasLeader = f.hasLeader || r.leading && r.term == f.term
		if slices.Contains(f.voters, r.id) && f.best.before(r.log.last) {
			f.best, f.holder = r.log.last, nodeOf(r.id)
		}
	}
	for _, id := range f.voters {
		switch r := q.recovery.responseOf(nodeOf(id)); {
		case nodeOf(id) == q.cfg.ID:
		case r == nil:
			f.absent = append(f.absent, nodeOf(id))
		case r.late:
			f.late++
			fallthrough
		default:
			f.responded++
		}
	}
	slices.Sort(f.absent)
	return f
}

// complete reports whether enough voters have responded.
func (f responseSummary) complete() bool {
	majority := len(f.voters)/2 + 1
	return len(f.voters) > 0 && len(f.absent) == 0 || f.late >= majority || f.hasLeader && f.responded >= majority
}

// startRecovery is called at the first wake.
func (q *Quorum) startRecovery(out *Out) {
	if q.soleVoter() {
		q.endRecovery()
	} else if q.isQuerying() {
		q.queryVoters(true, out)
	}
}

func (q *Quorum) endRecovery() { q.recovery.phase, q.recovery.responses = recovered, nil }

// tickRecovery repeats the queries: to the absent voters at every tick, and to the others
// once per election timeout, since their logs may have shrunk.
func (q *Quorum) tickRecovery(out *Out) {
	r := &q.recovery
	if r.phase == recovered {
		return
	}
	r.ticks++
	r.late = r.ticks >= 2*q.cfg.ElectionTicks
	again := r.ticks%q.cfg.ElectionTicks == 0
	switch {
	case q.fork != nil:
	case q.isQuerying():
		q.queryVoters(again, out)
	case r.phase == catchingUp && again && q.leader.Node == NoNode:
		q.queryVoters(true, out)
		// The voter with the best log must campaign, but may not know that it is a voter.
		if f := q.summarizeResponses(); q.lastPosition().before(f.best) {
			q.sendControl(f.holder, &control{kind: msgCommit, id: q.id, index: f.applied.index, term: f.applied.term}, out)
		}
	}
}

// queryVoters asks the absent voters, or all. The configured controllers may know of
// newer voters.
func (q *Quorum) queryVoters(all bool, out *Out) {
	f := q.summarizeResponses()
	nodes := slices.Clone(f.absent)
	if all {
		nodes = slices.Concat(q.configured, q.contacts)
		for _, id := range f.voters {
			nodes = append(nodes, nodeOf(id))
		}
	}
	for _, r := range q.recovery.responses {
		if r.leading {
			nodes = append(nodes, nodeOf(r.id))
		}
	}
	slices.Sort(nodes)
	for _, n := range slices.Compact(nodes) {
		if n != q.cfg.ID {
			q.query(n, f.absent, out)
		}
	}
}

// advanceRecovery takes the next step, and reports whether raft may have new work. Raft
// has none when it is called.
func (q *Quorum) advanceRecovery(out *Out) bool {
	r := &q.recovery
	switch {
	case q.fork != nil || !q.started:
		return false
	case q.isQuerying():
		f := q.summarizeResponses()
		if !f.complete() {
			if !q.waitExpired(slices.Contains(f.voters, q.id) && f.responded >= len(f.voters)/2) {
				return false
			}
			assert.Reached("quorum: recovery stopped waiting for absent voters")
			q.warnWith(q.cfg.ID, warnWaitExpired, fmt.Sprintf("no response from voters %v", f.absent), out)
		}
		q.rejoin(f)
		return true
	case r.phase == catchingUp:
		if f := q.summarizeResponses(); !q.lastPosition().before(f.best) {
			q.endRecovery()
		} else if q.waitExpired(q.leader.Node == NoNode) {
			q.warnWith(q.cfg.ID, warnWaitExpired, fmt.Sprintf("voter %d has entries up to %d, and this node up to %d", f.holder, f.best.index, q.lastIndex()), out)
			q.endRecovery()
		}
	}
	held := r.held
	if !r.release || held == nil {
		r.release = false
		return false
	}
	r.held, r.release = nil, false
	q.handleMessage(*held, out)
	return true
}

// waitExpired reports whether the node has been blocked for Config.RecoveryWait.
func (q *Quorum) waitExpired(blocked bool) bool {
	r := &q.recovery
	if r.blockedAt = min(r.blockedAt, q.now); !blocked {
		r.blockedAt = clock.Never
	}
	return q.now >= q.waitDeadline()
}

func (q *Quorum) waitDeadline() clock.Instant {
	if q.recovery.blockedAt == clock.Never || q.cfg.RecoveryWait < 0 {
		return clock.Never
	}
	return q.recovery.blockedAt.Add(q.cfg.RecoveryWait)
}

// rejoin is step 2. The term is saved before raft's next message is sent.
func (q *Quorum) rejoin(f responseSummary) {
	assert.Reached("quorum: restarted member rejoined")
	if f.term > bootstrapTerm && (f.term > q.hard.term || q.hard.vote == raft.None) {
		q.hard.term, q.hard.vote = f.term, q.id
	}
	check(q.startRaft(&q.members))
	r := &q.recovery
	r.phase, r.blockedAt, r.release = catchingUp, clock.Never, true
	if q.election.elapsed = 0; !f.hasLeader && q.isVoter() {
		q.election.earlyLeft = maxEarlyCampaigns
		q.scheduleEarlyCampaign(1)
	}
}

// mayElect reports whether this node may help to elect a candidate, itself included,
// whose log ends at last.
func (q *Quorum) mayElect(last position) bool {
	if q.recovery.phase == catchingUp && last.before(q.summarizeResponses().best) {
		assert.Reached("quorum: vote withheld from a candidate that may lack entries")
		return false
	}
	return q.fork == nil && !q.isQuerying()
}

func (q *Quorum) mayCampaign() bool { return q.isVoter() && q.mayElect(q.lastPosition()) }

// admit reports whether recovery and the fork check let a raft message through.
func (q *Quorum) admit(m Message, out *Out) bool {
	if m.nonce != 0 {
		q.openSession()
	}
	if q.fork != nil {
		return false
	}
	switch m.body.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		if q.isVerified(m) && !q.isQuerying() {
			return true
		}
		q.hold(m, out)
		return false
	case raftpb.MsgPreVote, raftpb.MsgVote:
		if q.mayElect(position{m.body.GetLogTerm(), m.body.GetIndex()}) && (m.log == nil || q.keepsCommitted(m.log)) {
			return true
		}
		q.sendCommitIndex(m, out)
		return false
	case raftpb.MsgTimeoutNow:
		return q.mayCampaign()
	}
	return !q.isQuerying()
}

// hold keeps a leader's message and queries the leader, at most once per tick.
func (q *Quorum) hold(m Message, out *Out) {
	r := &q.recovery
	if r.held = &m; q.now < r.queryFrom {
		return
	}
	r.queryFrom = q.now.Add(q.cfg.Tick)
	var absent []NodeID
	if q.isQuerying() {
		absent = q.summarizeResponses().absent
	}
	q.query(m.From, absent, out)
}

// Wait describes what a restarted member waits for before it votes.
type Wait struct {
	// Voters have not responded since the start. If Behind, it is instead one voter that
	// has entries which this node lacks and may have acknowledged.
	Voters []NodeID
	Behind bool
	Since  clock.Instant
	// Until is when the node stops waiting. It is clock.Never if there is no limit.
	Until clock.Instant
}

// Wait returns what this node waits for, or nil if there would be no majority anyway.
func (q *Quorum) Wait() *Wait {
	r := &q.recovery
	if q.fork != nil || r.phase == recovered || r.blockedAt == clock.Never {
		return nil
	}
	f := q.summarizeResponses()
	w := &Wait{Voters: f.absent, Behind: r.phase == catchingUp, Since: r.blockedAt, Until: q.waitDeadline()}
	if w.Behind {
		w.Voters = []NodeID{f.holder}
	}
	return w
}
