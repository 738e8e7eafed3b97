package quorum

import (
	"slices"

	"go.etcd.io/raft/v3"

	"github.com/pawlbroker/pawl/broker/clock"
)

// Several configured controllers bootstrap one quorum as follows.
//
// Each sends the others a hello with its own raft id, which is new for every data directory,
// and the receiver's id as it last heard it. The controller with the lowest node id is the
// founder. It waits until each of the others has reported that it belongs to no quorum and has
// seen the founder's current id. It then saves the initial membership, which lists all their
// ids, and announces it. Another controller adopts and saves a membership that includes it. A
// node votes only after it has saved one. Therefore:
//
//   - A node belongs to one quorum for as long as it keeps its disk, and a founder creates
//     only one.
//   - If the founder loses its disk and creates a second quorum, at most one of the two has a
//     majority. They share all voters except the founder, each of those adopts only one, and
//     the first quorum's founder no longer exists.
//   - A founder with an empty disk replaces a working quorum only if all other controllers
//     have lost their disks too.
//
// A quorum's id is its founder's raft id, and every message carries it. So a node that was
// left behind in a failed bootstrap takes no part in another quorum. If it has never voted, it
// abandons its quorum as soon as another quorum's leader contacts it, because a leader proves
// a majority.
//
// A node that belongs to no quorum, or does not hear from a leader, asks to join.

// bootstrap gets this node into a quorum, by forming one or by asking to join.
type bootstrap struct {
	self     *localNode
	writer   *writer // saves its queuedBootstrap, the initial membership, after which finish is called
	forks    *forkDetector
	election *election

	peers []peer // the other configured controllers, by node id
	ticks int    // counts the calls of discover
	// newUntil is the end of the time in which a quorum that this process has helped to form counts as new, or 0.
	newUntil clock.Instant
}

// peer is the latest hello of a configured controller.
type peer struct {
	node       NodeID
	id         uint64 // 0 before its first hello
	seenID     uint64 // this node's id, as the peer last heard it
	quorum     uint64 // 0 if it belongs to none
	sameVoters bool   // it has the same Config.Voters
	heardAt    clock.Instant
}

// joinTicks is the interval between join requests.
const joinTicks = 3

// voterJoinTimeouts is how many election timeouts a voter goes without a leader before it asks to join.
const voterJoinTimeouts = 4

// peerOf returns nil unless n is another configured controller. The first call creates the list.
func (b *bootstrap) peerOf(n NodeID) *peer {
	if b.peers == nil {
		for _, v := range b.self.configuredVoters {
			if v != b.self.cfg.ID {
				b.peers = append(b.peers, peer{node: v, heardAt: never})
			}
		}
	}
	for i := range b.peers {
		if b.peers[i].node == n {
			return &b.peers[i]
		}
	}
	return nil
}

// discover sends the hellos and join requests that are due. It is called at the start and at every tick,
// except on the leader.
func (b *bootstrap) discover(out *Output) {
	// A node stays silent until its id is durable. It also does once it has found a fork, that is, different entries
	// committed at the same index (see fork.go).
	if !b.self.hasIdentity || b.forks.fork != nil {
		return
	}
	if !b.self.bootstrapped() && slices.Contains(b.self.configuredVoters, b.self.cfg.ID) {
		for _, v := range b.self.configuredVoters {
			b.sendHello(v, out)
		}
	}
	b.ticks++
	// Consider a join request on the first call, and then on every joinTicks-th.
	if b.ticks%joinTicks != 1 {
		return
	}
	// If the leader has been silent, this node may have been removed. An observer then asks to join after one
	// election timeout. A voter first relies on its campaigns, and asks later.
	maxSilentTicks := b.self.cfg.ElectionTicks
	if b.self.isVoter() {
		maxSilentTicks *= voterJoinTimeouts
	}
	if !b.self.bootstrapped() || b.election.ticksSinceLeader >= maxSilentTicks {
		b.sendJoin(out)
	}
}

// sendHello greets another configured controller. A node that must not help to bootstrap (NoBootstrap) sends
// no hello until it belongs to a quorum.
func (b *bootstrap) sendHello(to NodeID, out *Output) {
	if p := b.peerOf(to); p != nil && (b.self.bootstrapped() || !b.self.cfg.NoBootstrap) {
		b.self.sendControl(to, &controlMessage{kind: msgHello, id: b.self.id, seenID: p.id, nodes: b.self.configuredVoters}, out)
	}
}

// AddContact adds n to the nodes that receive this node's join requests. It has an effect only with Config.JoinOnly,
// where no voters are configured.
func (q *Quorum) AddContact(n NodeID) {
	if q.self.cfg.JoinOnly && len(q.self.contacts) < maxConfigured && !slices.Contains(q.self.contacts, n) {
		q.self.contacts = append(q.self.contacts, n)
	}
}

// sendJoin sends a join request to every node that might know the leader.
func (b *bootstrap) sendJoin(out *Output) {
	to := slices.Concat(b.self.configuredVoters, b.self.contacts)
	for _, id := range b.self.members.voterIDs() {
		to = append(to, nodeOf(id))
	}
	slices.Sort(to)
	for _, n := range slices.Compact(to) {
		if n != b.self.cfg.ID {
			b.self.sendControl(n, &controlMessage{kind: msgJoin, id: b.self.id, address: b.self.cfg.Address}, out)
		}
	}
}

// handleHello records a controller's hello. If the sender belongs to no quorum, this node either tries to
// bootstrap one or, if it has already, sends the initial membership again.
func (b *bootstrap) handleHello(m Message, out *Output) {
	hello := m.control
	p := b.peerOf(m.From)
	sameVoters := slices.Equal(hello.nodes, b.self.configuredVoters)
	if p == nil || !sameVoters {
		b.self.warn(m.From, warnConfigured, out)
	}
	if p == nil {
		return
	}
	changed := p.id != hello.id
	*p = peer{node: m.From, id: hello.id, seenID: hello.seenID, quorum: m.quorum, sameVoters: sameVoters, heardAt: b.self.now}
	switch {
	case m.quorum != 0: // the sender already belongs to a quorum
	case !b.self.bootstrapped():
		if changed { // show the sender at once that its new id was seen
			b.sendHello(m.From, out)
		}
		b.maybeBootstrap()
	default:
		b.sendHello(m.From, out)
		// Until the first compaction, membershipHistory[0] is the initial membership. It is of use only to a node that
		// it lists.
		if b.self.compacted == bootstrapIndex && b.self.membershipHistory[0].members.isVoter(hello.id) {
			initial := b.self.membershipHistory[0].members
			b.self.sendControl(m.From, &controlMessage{kind: msgBootstrap, id: b.self.id, members: initial}, out)
		}
	}
}

// maybeBootstrap queues the initial membership if this node is the founder and all other
// controllers are ready.
func (b *bootstrap) maybeBootstrap() {
	if b.self.configuredVoters[0] != b.self.cfg.ID || b.writer.queuedBootstrap != nil || b.self.cfg.NoBootstrap {
		return
	}
	ids := []uint64{b.self.id}
	for _, v := range b.self.configuredVoters[1:] {
		p := b.peerOf(v)
		// Each must have sent a hello, belong to no quorum, know the founder's current id and have the same
		// Config.Voters.
		if p.id == 0 || p.quorum != 0 || p.seenID != b.self.id || !p.sameVoters {
			return
		}
		ids = append(ids, p.id)
	}
	ms := initialMembership(b.self.id, ids)
	b.writer.queuedBootstrap = &ms
}

// handleBootstrap queues the initial membership in c to be saved, if this node may adopt it.
func (b *bootstrap) handleBootstrap(c *controlMessage) {
	if b.self.cfg.JoinOnly {
		return
	}
	ms := c.members
	if b.self.bootstrapped() || b.writer.queuedBootstrap != nil {
		return // a node adopts only one membership
	}
	rightFounder := nodeOf(ms.quorum) == b.self.configuredVoters[0]
	if !rightFounder || !ms.isVoter(b.self.id) {
		return
	}
	nodes := make([]NodeID, len(ms.members))
	for i, m := range ms.members {
		nodes[i] = nodeOf(m.id)
	}
	// The members must be exactly the configured controllers, including the sender, without learners or
	// assigned roles.
	onlyVoters := len(ms.learnerIDs()) == 0 && len(ms.roles) == 0
	if !slices.Equal(nodes, b.self.configuredVoters) || !ms.isVoter(c.id) || !onlyVoters {
		return
	}
	// If the founder sent it, the founder must have the id of its latest hello, so that a delayed message
	// from its earlier data directory does not bind this node.
	if c.id == ms.quorum && b.peerOf(nodeOf(c.id)).id != c.id {
		return
	}
	b.writer.queuedBootstrap = &ms
}

// finish starts raft once the initial membership is durable. The founder, which knows
// that all voters are up, announces it and campaigns early.
func (b *bootstrap) finish(ms membership, out *Output) {
	assertNoError(b.self.load(savedState{id: b.self.id, snapshot: bootstrapSnapshot(ms), hardState: b.writer.savedHardState}, out))
	b.newUntil = b.self.now.Add(newQuorumTime)
	if ms.quorum != b.self.id { // this node is not the founder
		return
	}
	for _, v := range b.self.configuredVoters[1:] {
		b.self.sendControl(v, &controlMessage{kind: msgBootstrap, id: b.self.id, members: ms}, out)
	}
	b.election.scheduleFirstCampaign()
}

// mayAbandon reports whether this node may leave its quorum because of m, a message from another quorum. m must be
// from a leader, which proves that this node's bootstrap has failed. This node must also have neither voted nor stored
// an entry in its own quorum.
func (b *bootstrap) mayAbandon(m Message) bool {
	if !isLeaderMessage(m.raftMessage) {
		return false
	}
	neverVoted := b.self.hardState.vote == raft.None && b.self.hardState.term == bootstrapTerm
	noEntries := b.self.lastIndex() == bootstrapIndex
	// HasReady would mean that raft has a vote or an entry which is not saved yet.
	return neverVoted && noEntries && !b.self.raft.HasReady()
}

// handleReject warns the operator that a join request with this node's id was rejected.
func (b *bootstrap) handleReject(m Message, out *Output) {
	// The rejection names the raft id that asked to join. That may be another process with this node's node
	// id.
	mine := m.control.id == b.self.id
	switch {
	case nodeOf(m.control.id) != b.self.cfg.ID: // it is about another node
	case m.control.reason == rejectedDuplicate && mine:
		b.self.warn(b.self.cfg.ID, warnDuplicateSelf, out)
	case m.control.reason == rejectedDuplicate:
		b.self.warn(b.self.cfg.ID, warnDuplicateOther, out) // the rejection was routed by node id, and reached the existing member
	case m.control.reason == rejectedOtherQuorum && mine:
		b.self.warn(m.From, warnQuorum, out)
	case m.control.reason == rejectedFull && mine:
		b.self.warn(m.From, warnFull, out)
	}
}
