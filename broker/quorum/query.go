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
	if len(q.verified) > 0 || q.raft.BasicStatus().RaftState == raft.StateLeader {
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
	c := &control{kind: msgQuery, id: q.id, nonce: q.session.nonce, voters: relayTo}
	if q.recovery.late {
		c.nonce++
	}
	q.sendControl(to, c, out)
}

func (q *Quorum) handleQuery(m Message, out *Out) {
	query, st := m.control, q.raft.BasicStatus()
	if nodeOf(query.id) == q.cfg.ID {
		return
	}
	if m.quorum == q.members.quorum || m.quorum == 0 || !q.bootstrapped() {
		q.openSession()
	}
	r := &response{id: q.id, log: &logSummary{}}
	if q.fork == nil { // otherwise it will never vote, like a node that has lost its disk
		r = &response{
			id: q.id, quorum: q.members.quorum, nonce: q.session.nonce, term: st.GetTerm(),
			leading: st.RaftState == raft.StateLeader, voters: q.members.ids(true), log: q.summary(),
		}
	}
	q.sendControl(m.From, &control{kind: msgResponse, id: q.id, seen: query.id, nonce: query.nonce, response: r}, out)
	for _, id := range r.voters {
		if to := nodeOf(id); r.leading && to != q.cfg.ID && slices.Contains(query.voters, to) {
			q.sendControl(to, &control{kind: msgQuery, id: query.id, nonce: query.nonce}, out)
		}
	}
}

func (q *Quorum) handleResponse(m Message, out *Out) {
	c := m.control
	if to := nodeOf(c.seen); to != q.cfg.ID {
		if m.From == nodeOf(c.id) {
			q.sendControl(to, c, out)
		}
		return
	}
	if c.seen != q.id || !q.session.enabled() || c.nonce&^1 != q.session.nonce || q.fork != nil {
		return
	}
	r := *c.response
	r.late = c.nonce&1 == 1
	r.forked = q.isOurs(&r) && q.contradicts(r.log)
	if r.leading && q.isOurs(&r) {
		q.checkLeader(&r, out)
	}
	q.recovery.add(r)
	q.recovery.release = true
}

// isOurs reports whether r is about this node's quorum, or one that it may join.
func (q *Quorum) isOurs(r *response) bool {
	return r.quorum != 0 && (r.quorum == q.members.quorum || !q.bootstrapped())
}

func (r *response) appendTo(b []byte) []byte {
	b = appendBool(appendUvarints(b, r.quorum, r.nonce, r.term), r.leading)
	b = appendUvarints(binary.AppendUvarint(b, uint64(len(r.voters))), r.voters...)
	return r.log.appendTo(b)
}

func (d *decoder) response(id uint64) *response {
	r := &response{id: id, quorum: d.next(), nonce: d.next(), term: d.next(), leading: d.flag()}
	for range d.count(maxMembers) {
		r.voters = append(r.voters, d.next())
	}
	r.log = d.logSummary()
	if r.term > maxTerm || slices.ContainsFunc(r.voters, func(id uint64) bool { return !isRaftID(id) }) {
		d.fail()
	}
	return r
}
