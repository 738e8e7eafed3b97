package quorum

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/assert"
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

// bootstrap tracks the configured controllers' hello messages.
type bootstrap struct {
	peers []peer // the other configured controllers, by node id
	ticks int
}

// peer is the latest hello of a configured controller.
type peer struct {
	node       NodeID
	id         uint64 // 0 before its first hello
	seen       uint64 // this node's id, as the peer last heard it
	quorum     uint64 // 0 if it belongs to none
	sameVoters bool   // it has the same Config.Voters
	heardAt    clock.Instant
}

// joinTicks is the interval between join requests.
const joinTicks = 3

// peer returns nil unless n is another configured controller.
func (q *Quorum) peer(n NodeID) *peer {
	g := &q.bootstrap
	if g.peers == nil {
		for _, v := range q.configured {
			if v != q.cfg.ID {
				g.peers = append(g.peers, peer{node: v, heardAt: never})
			}
		}
	}
	for i := range g.peers {
		if g.peers[i].node == n {
			return &g.peers[i]
		}
	}
	return nil
}

// discover sends the hellos and join requests that are due.
func (q *Quorum) discover(out *Out) {
	if !q.hasIdentity || q.fork != nil {
		return
	}
	if !q.bootstrapped() && slices.Contains(q.configured, q.cfg.ID) {
		for _, v := range q.configured {
			q.sendHello(v, out)
		}
	}
	q.bootstrap.ticks++
	if q.bootstrap.ticks%joinTicks != 1 {
		return
	}
	// A voter first relies on its campaigns. If they keep failing, it may have been removed.
	if timeout := q.cfg.ElectionTicks; !q.bootstrapped() || q.election.sinceLeader >= 4*timeout || q.election.sinceLeader >= timeout && !q.isVoter() {
		q.sendJoin(out)
	}
}

func (q *Quorum) sendHello(to NodeID, out *Out) {
	if p := q.peer(to); p != nil && (q.bootstrapped() || !q.cfg.NoBootstrap) {
		q.sendControl(to, &control{kind: msgHello, id: q.id, seen: p.id, voters: q.configured}, out)
	}
}

// AddContact names a node that a JoinOnly node may ask to join.
func (q *Quorum) AddContact(n NodeID) {
	if q.cfg.JoinOnly && len(q.contacts) < maxConfigured && !slices.Contains(q.contacts, n) {
		q.contacts = append(q.contacts, n)
	}
}

// sendJoin sends a join request to every node that might know the leader.
func (q *Quorum) sendJoin(out *Out) {
	to := slices.Concat(q.configured, q.contacts)
	for _, id := range q.members.ids(true) {
		to = append(to, nodeOf(id))
	}
	slices.Sort(to)
	for _, n := range slices.Compact(to) {
		if n != q.cfg.ID {
			q.sendControl(n, &control{kind: msgJoin, id: q.id, address: q.cfg.Address}, out)
		}
	}
}

func (q *Quorum) sendControl(to NodeID, c *control, out *Out) {
	out.Messages = append(out.Messages, Message{From: q.cfg.ID, To: to, quorum: q.members.quorum, control: c})
}

func (q *Quorum) handleControl(m Message, out *Out) {
	q.recordHeard(m.control.id)
	switch m.control.kind {
	case msgHello:
		q.handleHello(m, out)
	case msgBootstrap:
		q.handleBootstrap(m.control)
	case msgJoin:
		q.handleJoin(m, out)
	case msgReject:
		q.handleReject(m, out)
	case msgCommit:
		q.handleCommitIndex(m)
	case msgChunk:
		q.handleChunk(m, out)
	case msgChunkAck:
		q.handleChunkAck(m.control, out)
	case msgQuery:
		q.handleQuery(m, out)
	case msgResponse:
		q.handleResponse(m, out)
	}
}

func (q *Quorum) handleHello(m Message, out *Out) {
	hello, p := m.control, q.peer(m.From)
	if p == nil || !slices.Equal(hello.voters, q.configured) {
		q.warn(m.From, warnConfigured, out)
	}
	if p == nil {
		return
	}
	changed := p.id != hello.id
	*p = peer{m.From, hello.id, hello.seen, m.quorum, slices.Equal(hello.voters, q.configured), q.now}
	switch {
	case m.quorum != 0:
	case !q.bootstrapped():
		if changed {
			q.sendHello(m.From, out)
		}
		q.maybeBootstrap()
	default:
		q.sendHello(m.From, out)
		if q.compacted == bootstrapIndex && q.history[0].members.voter(hello.id) {
			q.sendControl(m.From, &control{kind: msgBootstrap, id: q.id, members: q.history[0].members}, out)
		}
	}
}

// maybeBootstrap queues the initial membership if this node is the founder and all other
// controllers are ready.
func (q *Quorum) maybeBootstrap() {
	if q.configured[0] != q.cfg.ID || q.queuedBootstrap != nil || q.cfg.NoBootstrap {
		return
	}
	ids := []uint64{q.id}
	for _, v := range q.configured[1:] {
		p := q.peer(v)
		if p.id == 0 || p.quorum != 0 || p.seen != q.id || !p.sameVoters {
			return
		}
		ids = append(ids, p.id)
	}
	ms := initialMembership(q.id, ids)
	q.queuedBootstrap = &ms
}

// handleBootstrap adopts an initial membership. If the founder sent it, the founder must have
// the id of its latest hello, so that a delayed message of an earlier incarnation does not
// bind this node.
func (q *Quorum) handleBootstrap(c *control) {
	if q.cfg.JoinOnly {
		return
	}
	ms := c.members
	if q.bootstrapped() || q.queuedBootstrap != nil || !ms.voter(q.id) || nodeOf(ms.quorum) != q.configured[0] {
		return
	}
	nodes := make([]NodeID, len(ms.members))
	for i, m := range ms.members {
		nodes[i] = nodeOf(m.id)
	}
	if !slices.Equal(nodes, q.configured) || !ms.voter(c.id) || len(ms.ids(false))+len(ms.roles) > 0 {
		return
	}
	if c.id == ms.quorum && q.peer(nodeOf(c.id)).id != c.id {
		return
	}
	q.queuedBootstrap = &ms
}

func (q *Quorum) saveBootstrap(out *Out) {
	ms := *q.queuedBootstrap
	q.queuedBootstrap = nil
	s := &Save{Replace: true, Records: [][]byte{encodeIdentity(q.id), bootstrapSnapshot(ms).encode()}}
	hard := hardState{max(q.hard.term, bootstrapTerm), q.hard.vote, bootstrapIndex}
	q.savedHard = hard
	s.Records = append(s.Records, hard.encode())
	q.startSave(&pendingSave{save: s, bootstrap: &ms}, out)
}

// finishBootstrap starts raft once the initial membership is durable. The founder, which knows
// that all voters are up, announces it and campaigns early.
func (q *Quorum) finishBootstrap(ms membership, out *Out) {
	check(q.load(savedState{id: q.id, snapshot: bootstrapSnapshot(ms), hard: q.savedHard}, out))
	if ms.quorum != q.id {
		return
	}
	for _, v := range q.configured[1:] {
		q.sendControl(v, &control{kind: msgBootstrap, id: q.id, members: ms}, out)
	}
	q.election.earlyLeft = maxEarlyCampaigns
	q.election.earlyAt = q.now.Add(q.cfg.Tick / 2) // the others must save it first
}

// mayAbandon reports whether m, from another quorum, shows that this node's bootstrap has
// failed, and this node has neither voted nor stored an entry in it.
func (q *Quorum) mayAbandon(m Message) bool {
	switch m.body.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		return q.hard.vote == 0 && q.hard.term == bootstrapTerm && q.lastIndex() == bootstrapIndex && !q.raft.HasReady()
	}
	return false
}

// saveReset discards everything but this node's identity.
func (q *Quorum) saveReset(out *Out) {
	assert.Reached("quorum: failed bootstrap abandoned")
	q.queuedReset = false
	q.savedHard = hardState{}
	q.startSave(&pendingSave{save: &Save{Replace: true, Records: [][]byte{encodeIdentity(q.id)}}, reset: true}, out)
}

// handleJoin queues a join request on the leader. A follower relays it to the leader.
func (q *Quorum) handleJoin(m Message, out *Out) {
	join := m.control
	st := q.raft.BasicStatus()
	node := nodeOf(join.id)
	switch {
	case !q.bootstrapped() || node == q.cfg.ID && join.id == q.id:
		return
	case !q.Leading():
		if leader := nodeOf(st.Lead); st.Lead != raft.None && m.From == node && leader != q.cfg.ID && leader != node {
			out.Joining = append(out.Joining, Joining{node, join.address})
			out.Messages = append(out.Messages, Message{From: q.cfg.ID, To: leader, quorum: m.quorum, control: join})
		}
		return
	case m.quorum != 0 && m.quorum != q.members.quorum:
		q.warn(node, warnQuorum, out)
		q.rejectJoin(join.id, rejectedOtherQuorum, out)
		return
	}
	if node != q.cfg.ID {
		out.Joining = append(out.Joining, Joining{node, join.address})
	}
	if _, at := q.members.find(join.id); at < 0 && !slices.Contains(q.joinRequests, join.id) && len(q.joinRequests) < maxConfigured {
		q.joinRequests = append(q.joinRequests, join.id)
	}
}

func (q *Quorum) rejectJoin(id uint64, reason rejectReason, out *Out) {
	if nodeOf(id) != q.cfg.ID {
		q.sendControl(nodeOf(id), &control{kind: msgReject, id: id, reason: reason}, out)
	}
}

func (q *Quorum) handleReject(m Message, out *Out) {
	mine := m.control.id == q.id
	switch {
	case nodeOf(m.control.id) != q.cfg.ID:
	case m.control.reason == rejectedDuplicate && mine:
		q.warn(q.cfg.ID, warnDuplicateSelf, out)
	case m.control.reason == rejectedDuplicate:
		q.warn(q.cfg.ID, warnDuplicateOther, out) // the rejection was routed by node id, and reached the existing member
	case m.control.reason == rejectedOtherQuorum && mine:
		q.warn(m.From, warnQuorum, out)
	case m.control.reason == rejectedFull && mine:
		q.warn(m.From, warnFull, out)
	}
}
