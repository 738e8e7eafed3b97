package quorum

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/assert"
)

// A restarted voter waits for an absent one, because the two may have formed a majority that it has forgotten. So while
// one of three voters is absent, the other two give each other a pledge: a lease during which the giver forms no majority
// without the holder. If the giver restarts within the lease, the holder is its witness, whose response alone ends step 1
// of the recovery. DESIGN.md has the argument, whose conditions P1 to P8 the comments below name.

const (
	// maxPledge and pledgeTimeouts, in election timeouts, bound how long a running giver may have to ignore a voter.
	maxPledge      = 15 * time.Second
	pledgeTimeouts = 15
)

// witness gives and holds pledges.
type witness struct {
	self     *localNode
	writer   *writer
	liveness *liveness

	stopping bool // this process is about to end
	given    givenPledge
	held     heldPledge

	lastSent     clock.Instant // the time of the latest stamp, which always grows
	lastReceived stamp
	// voidUpTo is the latest of this node's stamps that a released pledge, or one of an ended process, may echo.
	voidUpTo clock.Instant
}

type givenPledge struct {
	holder   uint64
	renewing bool          // no other voter has been heard since the pledge began
	next     pledge        // the next renewal
	seenAt   clock.Instant // when next.seen arrived
	renewed  clock.Instant // the stamp of the latest renewal
	until    clock.Instant
}

type heldPledge struct {
	giver, absent uint64
	nonce         uint64 // of the process that gave the pledge
	successor     uint64 // the nonce of the giver's first other process to send a query
	until         clock.Instant
}

// stamp is a process, and a time on its clock.
type stamp struct {
	nonce uint64
	at    clock.Instant
}

// pledge is the body of msgPledge. msgRelease and msgReleased use only its stamps.
type pledge struct {
	sent   stamp
	seen   stamp         // of a message from the receiver, or zero
	length time.Duration // from seen
	absent uint64
	term   uint64   // the giver's term when the pledge began
	last   position // the end of its log at that time
}

// Stopping reports that this process is about to end, so that a long pledge can delay nothing.
func (q *Quorum) Stopping(now clock.Instant, out *Output) {
	q.self.now, q.witness.stopping = now, true
	q.witness.renewOrRelease(out)
}

// AwaitsRelease reports whether a pledge still makes this node ignore a voter that has returned.
func (q *Quorum) AwaitsRelease() bool {
	return !q.witness.given.renewing && q.self.now < q.witness.given.until
}

// length never exceeds the recovery wait, after which a later process of the giver rejoins without asking the holder (P6).
func (w *witness) length() time.Duration {
	if w.stopping {
		return w.self.cfg.RecoveryWait
	}
	return min(w.self.cfg.RecoveryWait, maxPledge, pledgeTimeouts*w.self.cfg.electionTimeout())
}

// third returns the voter besides this node and id, or 0 unless those are the three voters.
func (w *witness) third(id uint64) uint64 {
	voters := w.self.members.voterIDs()
	rest := slices.DeleteFunc(slices.Clone(voters), func(v uint64) bool { return v == id || v == w.self.id })
	if len(voters) != 3 || len(rest) != 1 {
		return 0
	}
	return rest[0]
}

// tick lets the leader begin a pledge if a voter's process has probably ended, or has been silent for a recovery wait.
func (w *witness) tick(isRecovered bool, out *Output) {
	if w.self.isLeader() {
		for _, a := range w.liveness.activity {
			if a.down || w.self.now.Sub(max(a.heardAt, w.liveness.listeningSince)) >= w.self.cfg.RecoveryWait {
				w.begin(w.third(a.id), a.id, isRecovered)
			}
		}
	}
	w.given.renewing = w.given.renewing && w.third(w.given.holder) == w.given.next.absent
	w.renewOrRelease(out)
}

func (w *witness) begin(holder, absent uint64, isRecovered bool) {
	isBound := w.given.renewing || w.self.now < w.given.until // P1
	if w.self.cfg.RecoveryWait <= 0 || isBound || !w.liveness.recentlyHeard(holder) || w.liveness.inContact(absent) {
		return
	}
	isSaved := w.writer.inFlight == nil && !w.self.raft.HasReady()
	if isRecovered && isSaved { // P2
		next := pledge{absent: absent, term: w.self.hardState.term, last: w.self.lastPosition()}
		w.given = givenPledge{holder: holder, renewing: true, next: next}
	}
}

func (w *witness) renewOrRelease(out *Output) {
	switch g := &w.given; {
	case g.renewing:
		g.next.length = w.length()
		w.send(msgPledge, g.holder, g.next, out)
		if g.next.seen.nonce != 0 {
			g.renewed, g.until = w.lastSent, g.seenAt.Add(g.next.length)
		}
	case w.self.now < g.until:
		w.send(msgRelease, g.holder, pledge{}, out)
	}
}

func (w *witness) send(kind byte, to uint64, p pledge, out *Output) {
	w.lastSent = max(w.self.now, w.lastSent+1)
	p.sent = stamp{w.self.nonce, w.lastSent}
	w.self.sendControl(nodeOf(to), &controlMessage{kind: kind, id: w.self.id, pledge: p}, out)
}

func (w *witness) endRenewal(out *Output) {
	if w.given.renewing {
		w.given.renewing = false
		w.send(msgRelease, w.given.holder, pledge{}, out)
	}
}

// admit reports whether this node's pledge lets a message through (P1). It asks for a release if another voter is back.
func (w *witness) admit(m Message, out *Output) bool {
	from, kind := m.senderID(), m.raftMessage.GetType()
	// A former voter may not know of its demotion, and still campaign or lead.
	seeksMajority := m.raftMessage != nil && kind != raftpb.MsgAppResp && kind != raftpb.MsgHeartbeatResp
	actsAsVoter := seeksMajority || from == w.given.next.absent || w.self.members.isVoter(from)
	if from == w.given.holder || !actsAsVoter {
		return true
	}
	w.endRenewal(out)
	return m.raftMessage == nil || w.self.now >= w.given.until
}

func (w *witness) handle(m Message, isRecovered bool, out *Output) {
	from, p, g := m.control.id, m.control.pledge, &w.given
	if p.sent.nonce == w.lastReceived.nonce && p.sent.at <= w.lastReceived.at {
		return // repeated or overtaken
	}
	w.lastReceived = p.sent
	switch m.control.kind {
	case msgRelease:
		w.voidUpTo = w.lastSent // P5
		if p.sent.nonce == w.held.nonce {
			w.held = heldPledge{}
		}
		if from == g.holder {
			w.endRenewal(out)
		}
		w.send(msgReleased, from, pledge{seen: p.sent}, out)
	case msgReleased:
		if w.sentAfter(p.seen, g.renewed) { // P5
			g.until = 0
		}
	case msgPledge:
		if m.quorum != w.self.members.quorum || p.absent != w.third(from) {
			return
		}
		w.begin(from, p.absent, isRecovered)
		if from == g.holder {
			g.next.seen, g.seenAt = p.sent, w.self.now
		}
		coversGiver := w.self.hardState.term >= p.term && !w.self.lastPosition().before(p.last) // P3
		if coversGiver && w.sentAfter(p.seen, w.voidUpTo) {
			// Each of the two clocks may be off by 10% (P4).
			w.held = heldPledge{giver: from, absent: p.absent, nonce: p.sent.nonce, until: p.seen.at.Add(p.length / 10 * 8)}
		}
	}
}

// sentAfter reports whether s is a stamp of this process that is later than at.
func (w *witness) sentAfter(s stamp, at clock.Instant) bool {
	return s.nonce == w.self.nonce && at < s.at && s.at <= w.lastSent
}

// vouches sees every query, and reports whether this node has all that the sender's earlier processes have helped to decide.
func (w *witness) vouches(query *controlMessage) bool {
	h, nonce := &w.held, query.nonce&^lateQueryBit
	if query.id == w.given.holder || w.self.members.isVoter(query.id) {
		w.voidUpTo = w.lastSent // P7: the pledge of an earlier process may be in flight
	}
	if query.id != h.giver || nonce == h.nonce {
		return false
	}
	if h.successor == 0 {
		h.successor = nonce
	}
	sameVoters := w.third(h.giver) == h.absent && !slices.ContainsFunc(w.self.unapplied(), changesMembers) // P8
	if nonce != h.successor || w.self.now >= h.until || !sameVoters {
		return false
	}
	assert.Reached("quorum: a witness vouched for a restarted voter")
	return true
}

func changesMembers(e *raftpb.Entry) bool {
	if e.GetType() != raftpb.EntryConfChangeV2 {
		return false
	}
	c, _, err := decodeChange(e.GetData())
	return err != nil || c.kind != keepMembers
}

func (p pledge) appendTo(b []byte) []byte {
	b = appendUvarints(b, p.sent.nonce, uint64(p.sent.at), p.seen.nonce, uint64(p.seen.at))
	return appendUvarints(b, uint64(p.length), p.absent, p.term, p.last.term, p.last.index)
}

func (d *decoder) pledge(kind byte) pledge {
	p := pledge{
		sent: stamp{d.uvarint(), clock.Instant(d.uvarint())}, seen: stamp{d.uvarint(), clock.Instant(d.uvarint())},
		length: time.Duration(d.uvarint()), absent: d.uvarint(), term: d.uvarint(), last: position{d.uvarint(), d.uvarint()},
	}
	if p.sent.at < 0 || p.seen.at < 0 || p.length < 0 || kind == msgPledge && !isRaftID(p.absent) {
		d.fail()
	}
	return p
}
