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
// message, a notice carries the id of the sender's quorum. It is encoded as a msgCommit with term 0.
// Its index is 1 if the sender's quorum has lost its majority, and
// otherwise 0.
type Outsiders struct {
	quorum     *Quorum
	nodes      []outsider // at most one per node
	successor  *Successor
	dispute    *dispute
	announceAt clock.Instant // when the next notices are due
}

// outsider describes the latest message of a node outside the quorum: the sender's raft id, its quorum, and
// the time of arrival.
type outsider struct {
	id             uint64
	quorum         ID
	heardAt        clock.Instant
	lossReportedAt clock.Instant // of its latest notice of a lost majority, or never
}

const announceInterval = 500 * time.Millisecond

// noticeMajorityLost is the index of a notice whose sender's quorum has lost its majority.
const noticeMajorityLost = 1

// NewOutsiders returns the tracker of q.
func NewOutsiders(q *Quorum) *Outsiders { return &Outsiders{quorum: q} }

// ID returns the id of the quorum that this node belongs to.
func (q *Quorum) ID() ID { return ID(q.self.members.quorum) }

// senderID returns the raft id of m's sender, or 0 if m is about another node.
func (m Message) senderID() uint64 {
	switch {
	case m.raftMessage != nil:
		return m.raftMessage.GetFrom()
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
	q := o.quorum
	sender := m.senderID()
	senderQuorum := ID(m.quorum)
	// Ignore everything until this node's id is durable, and also relayed and misaddressed messages.
	if !q.self.hasIdentity || sender == 0 || m.To != q.self.cfg.ID || m.From == q.self.cfg.ID {
		return nil
	}
	o.record(m, now)
	asksToJoin := m.control != nil && m.control.kind == msgJoin
	switch {
	// This node is joining the sender's rebuilt quorum: it has saved Successor.JoinRecords and restarted, and has no
	// entries yet, so its log ends at bootstrapIndex. It may no longer know the address of the member that those
	// records name, so it sends its join requests to the sender too.
	case senderQuorum == q.ID() && senderQuorum.Generation() > 0 && q.self.lastIndex() == bootstrapIndex:
		o.addContact(m.From)
	case senderQuorum == q.ID() || senderQuorum == 0: // the sender has no other quorum
	// This node must leave its quorum for the sender's.
	case senderQuorum.Supersedes(q.ID()) && q.self.bootstrapped():
		o.successor = &Successor{Node: m.From, quorum: senderQuorum, contact: sender, self: q.self.id}
	// This node has no quorum, and asks to join the rebuilt one. Its members need not be configured
	// controllers.
	case senderQuorum.Supersedes(q.ID()):
		o.addContact(m.From)
	// The sender's quorum is superseded, or the sender is looking for a leader: tell it this node's quorum.
	case q.ID().Supersedes(senderQuorum) || asksToJoin:
		const majorityLost = false
		return []Message{o.notice(m.From, majorityLost)}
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
	latest := outsider{id: m.senderID(), quorum: ID(m.quorum), heardAt: now, lossReportedAt: never}
	if at := slices.IndexFunc(o.nodes, func(old outsider) bool { return nodeOf(old.id) == m.From }); at >= 0 {
		latest.lossReportedAt = o.nodes[at].lossReportedAt
		o.nodes = slices.Delete(o.nodes, at, at+1)
	}
	if m.isNotice() && m.control.index == noticeMajorityLost {
		latest.lossReportedAt = now
	}
	if o.dispute != nil && o.dispute.survivor == m.From && !o.isRival(latest.quorum) {
		o.dispute, latest.lossReportedAt = nil, never
	}
	// Only a raft message within this quorum shows that its sender is a member.
	isMember := m.raftMessage != nil && latest.quorum == o.quorum.ID()
	if !isMember && len(o.nodes) < maxMembers {
		o.nodes = append(o.nodes, latest)
	}
}

// notice returns a notice that tells a node the id of this node's quorum, and whether that quorum has lost
// its majority.
func (o *Outsiders) notice(to NodeID, majorityLost bool) Message {
	c := &controlMessage{kind: msgCommit, id: o.quorum.self.id}
	if majorityLost {
		c.index = noticeMajorityLost
	}
	return Message{From: o.quorum.self.cfg.ID, To: to, quorum: o.quorum.self.members.quorum, control: c}
}

// NextWake returns when Announce is due. Only the leader of a rebuilt quorum needs this timer; a node
// without a leader is woken at every tick anyway.
func (o *Outsiders) NextWake() clock.Instant {
	if o.leadsRebuiltQuorum() {
		return o.announceAt
	}
	return clock.Never
}

func (o *Outsiders) leadsRebuiltQuorum() bool {
	return o.quorum.Leading() && o.quorum.ID().Generation() > 0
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
	if o.leadsRebuiltQuorum() {
		nodes := slices.Concat(q.self.configuredVoters, q.self.contacts, registered())
		slices.Sort(nodes)
		for _, n := range slices.Compact(nodes) {
			if _, member := q.self.members.newestIncarnation(n); !member {
				const majorityLost = false
				notices = append(notices, o.notice(n, majorityLost))
			}
		}
	} else if loss := o.observedLoss(now); loss != nil && loss.Majority {
		for _, n := range loss.Empty {
			if n != q.self.cfg.ID {
				notices = append(notices, o.notice(n, loss.Majority))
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
	// Disputed means that the empty voters have formed a new quorum, which accepts no writes (dispute.go).
	Disputed bool
}

// Loss returns the loss that this node has found or was told of, or nil.
func (o *Outsiders) Loss(now clock.Instant) *Loss {
	if loss := o.Dispute(); loss != nil {
		return loss
	}
	q := o.quorum
	var reported *Loss // by the lowest node id, so that the report does not alternate
	for _, s := range o.nodes {
		if !o.isRecent(s.lossReportedAt, now) {
			continue
		}
		// A notice does not count if this node's quorum supersedes the sender's, or if this node is in the
		// sender's quorum and has entries itself.
		hasLog := s.quorum == q.ID() && q.self.lastIndex() != bootstrapIndex
		if q.ID().Supersedes(s.quorum) || hasLog {
			continue
		}
		if reported == nil || nodeOf(s.id) < reported.Survivor {
			reported = &Loss{Survivor: nodeOf(s.id), Majority: true}
		}
	}
	if reported != nil {
		return reported
	}
	return o.observedLoss(now)
}

// observedLoss returns the loss that this node has observed itself: it has the log, has had no leader for an
// election timeout, and some voters have returned under new raft ids.
func (o *Outsiders) observedLoss(now clock.Instant) *Loss {
	q := o.quorum
	if q.self.lastIndex() <= bootstrapIndex || q.election.ticksSinceLeader < q.self.cfg.ElectionTicks {
		return nil
	}
	voters := q.self.members.voterIDs()
	loss := &Loss{Survivor: q.self.cfg.ID}
	for _, id := range voters {
		node := nodeOf(id)
		loss.Voters = append(loss.Voters, node)
		newest, _ := q.self.members.newestIncarnation(node)
		// A voter is empty if its node was recently heard from under another raft id, or if it is an earlier
		// incarnation of this very node.
		returned := slices.ContainsFunc(o.nodes, func(s outsider) bool {
			return nodeOf(s.id) == node && s.id != id && o.isRecent(s.heardAt, now)
		})
		replacedBySelf := node == q.self.cfg.ID && newest.id == q.self.id
		if id != q.self.id && (returned || replacedBySelf) {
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

// isRecent reports whether a message at that time still counts. The limit is longer than a voter waits before it
// asks to join, and spans several notices.
func (o *Outsiders) isRecent(at, now clock.Instant) bool {
	maxAge := max((voterJoinTimeouts+1)*o.quorum.self.cfg.electionTimeout(), 4*announceInterval)
	return at != never && now.Sub(at) < maxAge
}
