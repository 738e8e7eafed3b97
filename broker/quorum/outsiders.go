package quorum

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// Outsiders tracks the nodes that belong to another quorum than this node, or to none. It detects two
// situations:
//
//   - A Loss: voters have returned with empty data directories, and so under new raft ids, and there is no
//     leader to make them voters again. If they are half of the voters or more, no leader can ever be
//     elected.
//   - A Successor: an operator has ended such a loss with `pawl recover quorum`, which rebuilds the quorum
//     from one node's log (rebuild.go). The id of a rebuilt quorum has a Generation above 0, and supersedes
//     the old id. Nodes of the old quorum must discard their logs and join the new one.
//
// Raft sends nothing between different quorums, so Outsiders spreads both facts in notices. Like every
// message, a notice carries the id of the sender's quorum. It is encoded as a msgCommit with term 0, which
// older releases can read and ignore. Its index is 1 if the sender's quorum has lost its majority, and
// otherwise 0.
type Outsiders struct {
	quorum     *Quorum
	seen       []outsider // at most one per node
	successor  *Successor
	announceAt clock.Instant // when the next notices are due
}

// outsider describes the latest message of a node outside the quorum: the sender's raft id, its quorum, and
// the time of arrival.
type outsider struct {
	id     uint64
	quorum ID
	at     clock.Instant
	lostAt clock.Instant // of its latest notice of a lost majority, or never
}

const announceInterval = 500 * time.Millisecond

// NewOutsiders returns the tracker of q.
func NewOutsiders(q *Quorum) *Outsiders { return &Outsiders{quorum: q} }

// ID returns the id of the quorum that this node belongs to.
func (q *Quorum) ID() ID { return ID(q.self.members.quorum) }

// senderID returns the raft id of m's sender, or 0 if m is about another node.
func (m Message) senderID() uint64 {
	switch {
	case m.body != nil:
		return m.body.GetFrom()
	case nodeOf(m.control.id) == m.From:
		return m.control.id
	}
	return 0
}

func (m Message) isNotice() bool {
	return m.control != nil && m.control.kind == msgCommit && m.control.term == 0
}

// Observe takes a message before the quorum does, and returns the response, if there is one.
func (o *Outsiders) Observe(m Message, now clock.Instant) []Message {
	q, sender, theirs := o.quorum, m.senderID(), ID(m.quorum)
	// Ignore everything until this node's id is durable, and also relayed and misaddressed messages.
	if !q.self.hasIdentity || sender == 0 || m.To != q.self.cfg.ID || m.From == q.self.cfg.ID {
		return nil
	}
	o.record(m, now)
	asksToJoin := m.control != nil && m.control.kind == msgJoin
	switch {
	// This node is joining the sender's rebuilt quorum: it has saved Successor.JoinRecords and restarted, and
	// has no entries yet. It may no longer know the address of the member that those records name, so it
	// sends its join requests to the sender too.
	case theirs == q.ID() && theirs.Generation() > 0 && q.self.lastIndex() == bootstrapIndex:
		o.addContact(m.From)
	case theirs == q.ID() || theirs == 0: // the sender has no other quorum
	// This node must leave its quorum for the sender's.
	case theirs.Supersedes(q.ID()) && q.self.bootstrapped():
		o.successor = &Successor{Node: m.From, quorum: theirs, contact: sender, self: q.self.id}
	// This node has no quorum, and asks to join the rebuilt one. Its members need not be configured
	// controllers.
	case theirs.Supersedes(q.ID()):
		o.addContact(m.From)
	// The sender's quorum is superseded, or the sender is looking for a leader: tell it this node's quorum.
	case q.ID().Supersedes(theirs) || asksToJoin:
		return []Message{o.notice(m.From, false)}
	}
	return nil
}

// addContact makes the quorum send its join requests to a node too.
func (o *Outsiders) addContact(n NodeID) {
	if q := o.quorum; !slices.Contains(q.self.contacts, n) && len(q.self.contacts) < maxConfigured {
		q.self.contacts = append(q.self.contacts, n)
	}
}

// record remembers the latest message of a node, or forgets the node if it is a member again.
func (o *Outsiders) record(m Message, now clock.Instant) {
	s := outsider{id: m.senderID(), quorum: ID(m.quorum), at: now, lostAt: never}
	if at := slices.IndexFunc(o.seen, func(old outsider) bool { return nodeOf(old.id) == m.From }); at >= 0 {
		s.lostAt = o.seen[at].lostAt
		o.seen = slices.Delete(o.seen, at, at+1)
	}
	if m.isNotice() && m.control.index == 1 {
		s.lostAt = now
	}
	// Only a raft message within this quorum shows that its sender is a member.
	member := m.body != nil && s.quorum == o.quorum.ID()
	if !member && len(o.seen) < maxMembers {
		o.seen = append(o.seen, s)
	}
}

func (o *Outsiders) notice(to NodeID, lost bool) Message {
	c := &control{kind: msgCommit, id: o.quorum.self.id}
	if lost {
		c.index = 1
	}
	return Message{From: o.quorum.self.cfg.ID, To: to, quorum: o.quorum.self.members.quorum, control: c}
}

// NextWake returns when Announce is due. Only the leader of a rebuilt quorum needs this timer; a node
// without a leader is woken at every tick anyway.
func (o *Outsiders) NextWake() clock.Instant {
	if o.quorum.Leading() && o.quorum.ID().Generation() > 0 {
		return o.announceAt
	}
	return clock.Never
}

// Announce returns the notices that are due. The leader of a rebuilt quorum tells the configured
// controllers and the registered nodes that are not its members. A node that has found a lost
// majority tells the voters that have returned empty.
func (o *Outsiders) Announce(now clock.Instant, registered func() []NodeID) (notices []Message) {
	q := o.quorum
	if now < o.announceAt || !q.self.hasIdentity {
		return nil
	}
	o.announceAt = now.Add(announceInterval)
	if o.NextWake() != clock.Never { // this node leads a rebuilt quorum
		for _, n := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(q.self.configured, q.self.contacts, registered())))) {
			if _, member := q.self.members.newest(n); !member {
				notices = append(notices, o.notice(n, false))
			}
		}
	} else if loss := o.ownLoss(now); loss != nil && loss.Majority {
		for _, n := range loss.Empty {
			if n != q.self.cfg.ID {
				notices = append(notices, o.notice(n, true))
			}
		}
	}
	return notices
}

// Successor is a rebuilt quorum that supersedes this node's.
type Successor struct {
	Node NodeID // one of its members

	quorum        ID
	contact, self uint64 // the raft ids of Node and of this node
}

// Successor returns the quorum that this node's must give way to, or nil.
func (o *Outsiders) Successor() *Successor { return o.successor }

// JoinRecords returns records with which this node has no log and asks to join the successor.
// They name that quorum, so that the node cannot bootstrap another meanwhile.
func (s *Successor) JoinRecords() [][]byte {
	ms := initialMembership(uint64(s.quorum), []uint64{s.contact})
	return [][]byte{encodeIdentity(s.self), bootstrapSnapshot(ms).encode()}
}

// Loss reports that voters have returned with empty data directories, and that there is no
// leader to promote them again.
type Loss struct {
	// Survivor is a node that still has the quorum's log: this node, or one that has sent it a notice.
	Survivor NodeID
	// Majority means that the majority is lost: the voters that still have their data are too few to elect a
	// leader.
	Majority bool
	// Empty lists the voters that have returned empty, and Voters all voters. Both are set only on the
	// survivor.
	Empty, Voters []NodeID
}

// Loss returns the loss that this node has found or was told of, or nil.
func (o *Outsiders) Loss(now clock.Instant) *Loss {
	q := o.quorum
	var reported *Loss // by the lowest node id, so that the report does not alternate
	for _, s := range o.seen {
		// A recent notice of a lost majority counts, unless this node knows better: its quorum supersedes the
		// sender's, or it is in the sender's quorum and has entries itself.
		if o.recent(s.lostAt, now) && !q.ID().Supersedes(s.quorum) && (s.quorum != q.ID() || q.self.lastIndex() == bootstrapIndex) &&
			(reported == nil || nodeOf(s.id) < reported.Survivor) {
			reported = &Loss{Survivor: nodeOf(s.id), Majority: true}
		}
	}
	if reported != nil {
		return reported
	}
	return o.ownLoss(now)
}

// ownLoss returns the loss that this node has observed itself: it has the log, has had no leader for an
// election timeout, and some voters have returned under new raft ids.
func (o *Outsiders) ownLoss(now clock.Instant) *Loss {
	q := o.quorum
	if q.self.lastIndex() <= bootstrapIndex || q.election.sinceLeader < q.self.cfg.ElectionTicks {
		return nil
	}
	voters := q.self.members.ids(true)
	loss := &Loss{Survivor: q.self.cfg.ID}
	for _, id := range voters {
		node := nodeOf(id)
		loss.Voters = append(loss.Voters, node)
		newest, _ := q.self.members.newest(node)
		// A voter is empty if its node was recently heard from under another raft id, or if it is an earlier
		// incarnation of this very node.
		returned := slices.ContainsFunc(o.seen, func(s outsider) bool { return nodeOf(s.id) == node && s.id != id && o.recent(s.at, now) })
		if id != q.self.id && (returned || newest.id == q.self.id && node == q.self.cfg.ID) {
			loss.Empty = append(loss.Empty, node)
		}
	}
	if len(loss.Empty) == 0 {
		return nil
	}
	loss.Majority = len(voters)-len(loss.Empty) <= len(voters)/2
	slices.Sort(loss.Empty)
	slices.Sort(loss.Voters)
	return loss
}

// recent reports whether a message at that time still counts. The limit is five election timeouts, because
// a voter starts asking to join only after four.
func (o *Outsiders) recent(at, now clock.Instant) bool {
	return at != never && now.Sub(at) < max(5*o.quorum.self.cfg.electionTimeout(), 4*announceInterval)
}
