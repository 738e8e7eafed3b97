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
// A query (query.go) asks a node for its term and the position of its log. The best log is the most up to
// date one by raft's rule. A voter that has not responded is absent.
//
// With five or more voters, an absent one may still be collecting a majority that includes a vote or
// acknowledgement which this node has forgotten. It gives up within two election timeouts, unless its process
// is paused. A query that is sent that long after this node's start is late, and so is its response; the
// others are early. Unless all voters have responded, step 1 counts only late responses.
//
// Steps 1 and 3 each end after Config.RecoveryWait, because an absent node may never return.
//
// This is the recovery protocol of Viewstamped Replication, except that recovering nodes respond too. That
// lets all nodes restart at once, and is safe as long as only one of them has lost data.

type recoveryPhase uint8

const (
	recovered recoveryPhase = iota
	// querying is step 1. It has no effect until the feature level allows queries (session.enabled).
	querying
	catchingUp // step 3
)

// recovery runs the steps above, and responds to the queries of other nodes.
type recovery struct {
	self  *localNode
	forks *forkDetector

	phase     recoveryPhase
	responses []response // at most one per node
	ticks     int        // since the start
	late      bool       // two election timeouts have passed since the start
	// blockedAt is when this recovery became the only obstacle to forming a majority, or clock.Never.
	blockedAt clock.Instant

	// held is the latest message of a leader that admit has kept from raft. release is set when a response
	// arrives or step 1 ends. The message is then tried again, so that the node need not wait for the next
	// heartbeat.
	held      *Message
	release   bool
	queryFrom clock.Instant // when a held message may cause the next query
}

// add stores a node's latest response.
func (r *recovery) add(next response) {
	at := slices.IndexFunc(r.responses, func(old response) bool { return nodeOf(old.id) == nodeOf(next.id) })
	switch {
	case r.phase == recovered:
	case at >= 0:
		old := r.responses[at]
		// Decide which log end to keep, since step 3 must catch up with it. Any late response covers all
		// entries that this node may have helped to commit, so of two late ones the shorter log suffices. An
		// early response may lack such an entry, so it never replaces the log end of a late one. Both rules
		// apply only to responses from the same data directory and quorum.
		if old.id == next.id && old.quorum == next.quorum && old.late && (!next.late || old.log.last.before(next.log.last)) {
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

func (r *recovery) isQuerying() bool { return r.phase == querying && r.self.session.enabled() }

// Recovering reports whether this node depends on other voters because it has restarted.
func (q *Quorum) Recovering() bool { return q.recovery.isQuerying() || q.recovery.phase == catchingUp }

// responseSummary combines the responses with this node's own state. The newest membership is that of the
// node that has applied the most entries.
type responseSummary struct {
	voters    []uint64 // of the newest membership
	applied   position // that node's last applied entry
	term      uint64   // the highest
	hasLeader bool     // the leader of that term has responded
	best      position // the last entry of the voters' best log
	holder    NodeID   // a voter with that log

	absent          []NodeID // the other voters that have not responded
	responded, late int      // how many have, and how many of them to a late query
}

func (r *recovery) summarize() responseSummary {
	f := responseSummary{voters: r.self.members.ids(true), applied: position{uint64(r.self.appliedTerm), uint64(r.self.applied)}, term: r.self.hard.term}
	// The terms and logs of a node are of no use if it belongs to another quorum or to none, or if its log
	// contradicts this one (forked). It still counts as having responded, below.
	usable := slices.DeleteFunc(slices.Clone(r.responses), func(resp response) bool { return resp.forked || !r.isOurs(&resp) })
	for _, resp := range usable {
		// Take the highest term, and the voters from the node that has applied the most.
		if f.term = max(f.term, resp.term); resp.log.applied.index > f.applied.index {
			f.voters, f.applied = resp.voters, resp.log.applied
		}
	}
	for _, resp := range usable {
		f.hasLeader = f.hasLeader || resp.leading && resp.term == f.term
		if slices.Contains(f.voters, resp.id) && f.best.before(resp.log.last) {
			f.best, f.holder = resp.log.last, nodeOf(resp.id)
		}
	}
	for _, id := range f.voters {
		switch resp := r.responseOf(nodeOf(id)); {
		case nodeOf(id) == r.self.cfg.ID:
		case resp == nil:
			f.absent = append(f.absent, nodeOf(id))
		case resp.late:
			f.late++
			fallthrough
		default:
			f.responded++
		}
	}
	slices.Sort(f.absent)
	return f
}

// complete reports whether enough voters have responded: all the others, or a majority to late queries.
func (f responseSummary) complete() bool {
	majority := len(f.voters)/2 + 1
	return len(f.voters) > 0 && len(f.absent) == 0 || f.late >= majority
}

// start is called at the first wake.
func (r *recovery) start(out *Out) {
	if r.self.soleVoter() {
		r.end()
	} else if r.isQuerying() {
		r.queryVoters(true, out)
	}
}

// end finishes recovery, or skips it.
func (r *recovery) end() { r.phase, r.responses = recovered, nil }

// tick repeats the queries: to the absent voters at every tick, and to the others
// once per election timeout, since their logs may have shrunk.
func (r *recovery) tick(out *Out) {
	if r.phase == recovered {
		return
	}
	r.ticks++
	r.late = r.ticks >= 2*r.self.cfg.ElectionTicks
	again := r.ticks%r.self.cfg.ElectionTicks == 0
	switch {
	case r.forks.fork != nil:
	case r.isQuerying():
		r.queryVoters(again, out)
	case r.phase == catchingUp && again && r.self.leader.Node == NoNode:
		r.queryVoters(true, out)
		// The voter with the best log must campaign, but may not know that it is a voter. So tell it that the
		// newest membership is committed.
		if f := r.summarize(); r.self.lastPosition().before(f.best) {
			r.self.sendControl(f.holder, &control{kind: msgCommit, id: r.self.id, index: f.applied.index, term: f.applied.term}, out)
		}
	}
}

// queryVoters asks the absent voters. If all is set it asks every voter, and also the configured controllers
// and the contacts, which may know of newer voters. A known leader is always asked, because it relays the
// query to the absent voters.
func (r *recovery) queryVoters(all bool, out *Out) {
	f := r.summarize()
	nodes := slices.Clone(f.absent)
	if all {
		nodes = slices.Concat(r.self.configured, r.self.contacts)
		for _, id := range f.voters {
			nodes = append(nodes, nodeOf(id))
		}
	}
	for _, resp := range r.responses {
		if resp.leading {
			nodes = append(nodes, nodeOf(resp.id))
		}
	}
	slices.Sort(nodes)
	for _, n := range slices.Compact(nodes) {
		if n != r.self.cfg.ID {
			r.query(n, f.absent, out)
		}
	}
}

// checkResponses reports whether step 1 is over, because enough voters have responded or the
// wait has expired.
func (r *recovery) checkResponses(out *Out) (f responseSummary, done bool) {
	f = r.summarize()
	if f.complete() {
		return f, true
	}
	// The wait counts only while this node is a voter that would form a majority with those that have
	// responded.
	if !r.waitExpired(slices.Contains(f.voters, r.self.id) && f.responded >= len(f.voters)/2) {
		return f, false
	}
	assert.Reached("quorum: recovery stopped waiting for absent voters")
	r.self.warnWith(r.self.cfg.ID, warnWaitExpired, fmt.Sprintf("no response from voters %v", f.absent), out)
	return f, true
}

// checkCaughtUp ends step 3 once the log has caught up or the wait has expired.
func (r *recovery) checkCaughtUp(out *Out) {
	if r.phase != catchingUp {
		return
	}
	if f := r.summarize(); !r.self.lastPosition().before(f.best) {
		r.end()
	} else if r.waitExpired(r.self.leader.Node == NoNode) {
		// The wait counts only while there is no leader to catch up from.
		detail := fmt.Sprintf("voter %d has entries up to %d, and this node up to %d", f.holder, f.best.index, r.self.lastIndex())
		r.self.warnWith(r.self.cfg.ID, warnWaitExpired, detail, out)
		r.end()
	}
}

// releaseHeld returns the held message if it should be tried again, and otherwise nil.
func (r *recovery) releaseHeld() *Message {
	if !r.release {
		return nil
	}
	held := r.held
	r.held, r.release = nil, false
	return held
}

// waitExpired starts or continues the wait if blocked is set, and otherwise cancels it. It reports whether
// the node has been blocked for Config.RecoveryWait without interruption.
func (r *recovery) waitExpired(blocked bool) bool {
	if r.blockedAt = min(r.blockedAt, r.self.now); !blocked {
		r.blockedAt = clock.Never
	}
	return r.self.now >= r.waitDeadline()
}

func (r *recovery) waitDeadline() clock.Instant {
	if r.blockedAt == clock.Never || r.self.cfg.RecoveryWait < 0 {
		return clock.Never
	}
	return r.blockedAt.Add(r.self.cfg.RecoveryWait)
}

// rejoin is step 2. The term is saved before raft's next message is sent.
func (r *recovery) rejoin(f responseSummary) {
	assert.Reached("quorum: restarted member rejoined")
	// Record a vote for this node itself, so that it cannot vote for another in a term in which it may have
	// voted. That is needless in the bootstrap term, which has no election, and if a vote in that term is
	// already saved.
	if f.term > bootstrapTerm && (f.term > r.self.hard.term || r.self.hard.vote == raft.None) {
		r.self.hard.term, r.self.hard.vote = f.term, r.self.id
	}
	// Raft reads its term and vote only when it starts.
	check(r.self.startRaft(&r.self.members))
	r.phase, r.blockedAt, r.release = catchingUp, clock.Never, true
}

// mayElect reports whether this node may help to elect a candidate, itself included,
// whose log ends at last.
func (r *recovery) mayElect(last position) bool {
	if r.phase == catchingUp && last.before(r.summarize().best) {
		assert.Reached("quorum: vote withheld from a candidate that may lack entries")
		return false
	}
	return r.forks.fork == nil && !r.isQuerying()
}

func (r *recovery) mayCampaign() bool { return r.self.isVoter() && r.mayElect(r.self.lastPosition()) }

// admit reports whether recovery and the fork check let a raft message through.
func (r *recovery) admit(m Message, out *Out) bool {
	// A nonce shows that the sender has enabled recovery, so this node does too.
	if m.nonce != 0 {
		r.openSession()
	}
	if r.forks.fork != nil {
		return false
	}
	switch m.body.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		// A leader's message waits until the leader has passed the fork check and step 1 is over.
		if r.forks.isVerified(m) && !r.isQuerying() {
			return true
		}
		r.hold(m, out)
		return false
	case raftpb.MsgPreVote, raftpb.MsgVote:
		// A candidate must be far enough ahead for step 3. If it has sent a summary of its log, that must not
		// contradict a committed entry.
		if r.mayElect(position{m.body.GetLogTerm(), m.body.GetIndex()}) && (m.log == nil || r.forks.keepsCommitted(m.log)) {
			return true
		}
		r.self.sendCommitIndex(m, out) // as for every vote request; see commit_index.go
		return false
	case raftpb.MsgTimeoutNow: // a leadership transfer, which makes this node campaign
		return r.mayCampaign()
	}
	return !r.isQuerying()
}

// hold keeps a leader's message in place of any earlier one. It also queries that leader, at most once per
// tick.
func (r *recovery) hold(m Message, out *Out) {
	if r.held = &m; r.self.now < r.queryFrom {
		return
	}
	r.queryFrom = r.self.now.Add(r.self.cfg.Tick)
	var absent []NodeID
	if r.isQuerying() {
		absent = r.summarize().absent
	}
	r.query(m.From, absent, out)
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

// Wait returns what this node waits for. It is nil unless that wait is all that prevents a majority.
func (q *Quorum) Wait() *Wait { return q.recovery.wait() }

func (r *recovery) wait() *Wait {
	if r.forks.fork != nil || r.phase == recovered || r.blockedAt == clock.Never {
		return nil
	}
	f := r.summarize()
	w := &Wait{Voters: f.absent, Behind: r.phase == catchingUp, Since: r.blockedAt, Until: r.waitDeadline()}
	if w.Behind {
		w.Voters = []NodeID{f.holder}
	}
	return w
}
