package quorum

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3"
)

// A query asks a node for its term and a summary of its log. Every node responds, also
// one that is recovering or belongs to no quorum. A leader relays queries to the other
// voters, and their responses back, since a node that was away may not know their
// addresses.

// session is what identifies this process to other nodes.
type session struct {
	// nonce is random and even, or 0 until every member is known to understand queries.
	nonce uint64
	// marksTerms is set once this node's own log has reached that feature level.
	marksTerms bool
}

func (s session) enabled() bool { return s.nonce != 0 }

// EnableRecovery lets this node send queries and term markers. Call it once every member
// can read them, and before the first Woken if the saved log says so.
func (q *Quorum) EnableRecovery() {
	q.session.marksTerms = true
	q.openSession()
}

// openSession is also called when a peer shows that it has enabled recovery, because this
// node's files may have gone back to before the feature level.
func (q *Quorum) openSession() {
	if q.session.enabled() {
		return
	}
	q.session.nonce = 2 + 2*q.rand.Uint64N(1<<61)
	if len(q.verified) > 0 || q.node.BasicStatus().RaftState == raft.StateLeader {
		q.endRecovery() // it has taken part since its start, at the earlier level
	}
}

// response is a node's state at some time after it received a query.
type response struct {
	id, quorum uint64
	nonce      uint64 // of its session
	term       uint64
	leading    bool
	voters     []uint64 // as of log.applied
	log        *logSummary

	// The receiver sets these.
	late   bool // see recovery.late
	forked bool // its log contradicts the receiver's
}

// query asks a node, and through it the voters in relayTo if it is the leader.
func (q *Quorum) query(to NodeID, relayTo []NodeID, out *Out) {
	w := &word{kind: queryWord, id: q.id, nonce: q.session.nonce, voters: relayTo}
	if q.recovery.late {
		w.nonce++
	}
	q.say(to, w, out)
}

func (q *Quorum) takeQuery(m Message, out *Out) {
	w, st := m.word, q.node.BasicStatus()
	if nodeOf(w.id) == q.cfg.ID {
		return
	}
	if m.quorum == q.members.quorum || m.quorum == 0 || !q.founded() {
		q.openSession()
	}
	r := &response{id: q.id, log: &logSummary{}}
	if q.fork == nil { // otherwise it will never vote, like a node that has lost its disk
		r = &response{
			id: q.id, quorum: q.members.quorum, nonce: q.session.nonce, term: st.GetTerm(),
			leading: st.RaftState == raft.StateLeader, voters: q.members.ids(true), log: q.summary(),
		}
	}
	q.say(m.From, &word{kind: responseWord, id: q.id, seen: w.id, nonce: w.nonce, response: r}, out)
	for _, id := range r.voters {
		if to := nodeOf(id); r.leading && to != q.cfg.ID && slices.Contains(w.voters, to) {
			q.say(to, &word{kind: queryWord, id: w.id, nonce: w.nonce}, out)
		}
	}
}

func (q *Quorum) takeResponse(m Message, out *Out) {
	w := m.word
	if to := nodeOf(w.seen); to != q.cfg.ID {
		if m.From == nodeOf(w.id) {
			q.say(to, w, out)
		}
		return
	}
	if w.seen != q.id || !q.session.enabled() || w.nonce&^1 != q.session.nonce || q.fork != nil {
		return
	}
	r := *w.response
	r.late = w.nonce&1 == 1
	r.forked = q.isOurs(&r) && q.contradicts(r.log)
	if r.leading && q.isOurs(&r) {
		q.checkLeader(&r, out)
	}
	q.recovery.add(r)
	q.recovery.release = true
}

// isOurs reports whether r is about this node's quorum, or one that it may join.
func (q *Quorum) isOurs(r *response) bool {
	return r.quorum != 0 && (r.quorum == q.members.quorum || !q.founded())
}

func (r *response) appendTo(b []byte) []byte {
	b = appendBool(appendUvarints(b, r.quorum, r.nonce, r.term), r.leading)
	b = appendUvarints(binary.AppendUvarint(b, uint64(len(r.voters))), r.voters...)
	return r.log.appendTo(b)
}

func (f *fields) response(id uint64) *response {
	r := &response{id: id, quorum: f.next(), nonce: f.next(), term: f.next(), leading: f.flag()}
	for range f.count(maxMembers) {
		r.voters = append(r.voters, f.next())
	}
	r.log = f.logSummary()
	if r.term > maxTerm || slices.ContainsFunc(r.voters, func(id uint64) bool { return !isRaftID(id) }) {
		f.fail()
	}
	return r
}
