package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/transport"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// peers connects a process's transport.Links to the simulated network.
type peers struct {
	m       *Machine
	rng     *rand.Rand
	links   []*peerLink
	pending []broker.Event // for the next whatPeerEvents
}

// peerLink is one outgoing connection to another node. There is one for each kind of link. The embedded
// transport.Link is the production state machine for the handshake, timeouts and reconnection; peerLink
// moves its bytes and runs its timer.
type peerLink struct {
	*transport.Link
	p       *peers
	id      int // index in links
	to      metadata.NodeID
	kind    wire.Link
	removed bool          // its node is no longer a peer; it stays in links to keep the ids valid
	conn    simnet.ConnID // 0 while disconnected
	timer   clock.Instant // of the next whatPeerTimer
}

// SetPeers closes the links to nodes that the list lacks, and creates links to new ones. It implements
// broker.Peers.
func (p *peers) SetPeers(list []wire.Peer) {
	for _, l := range p.links {
		if !l.removed && !slices.ContainsFunc(list, func(n wire.Peer) bool { return n.ID == l.to }) {
			l.disconnect(transport.ErrClosed, false)
			l.removed = true
		}
	}
	for _, n := range list {
		if n != p.m.cluster.Machine(n.ID).peerAddress() {
			p.m.cluster.Check.Violate("peer addresses are known", "wrong peer address %s", n)
		}
		if p.find(n.ID, 0) == nil { // a node has links of all kinds or of none
			for kind := range wire.Link(wire.LinkCount) {
				l := &peerLink{p: p, id: len(p.links), to: n.ID, kind: kind, timer: clock.Never}
				l.Link = transport.NewLink(transport.DefaultLinkConfig(), p.m.hello(), n, kind, p.rng)
				p.links = append(p.links, l)
				l.arm()
			}
		}
	}
}

func (p *peers) find(to metadata.NodeID, kind wire.Link) *peerLink {
	for _, l := range p.links {
		if l.to == to && l.kind == kind && !l.removed {
			return l
		}
	}
	return nil
}

// Call sends a request on the link for its kind. If it cannot be sent, the node gets a failed reply in a
// later event, unless the request has no response. The checker sees every Raft vote that is sent. Call
// implements broker.Peers.
func (p *peers) Call(to metadata.NodeID, id broker.CallID, req kmsg.Request) {
	if said, ok := req.(*wire.QuorumMessages); ok {
		for _, m := range said.Messages {
			if v, ok := quorum.VoteOf(m); ok {
				p.m.cluster.Check.Voted(v)
			}
		}
	}
	if l := p.find(to, wire.LinkOf(req)); l != nil {
		if failed := l.Call(id, req, p.m.cluster.Kernel.Now()); failed != nil {
			p.post(failed)
		}
		l.write()
	} else if !wire.OneWay(req) {
		p.post(broker.PeerReply{From: to, Call: id, Err: wire.ErrNotSent})
	}
}

// busy reports whether a call is outstanding. Calls on a connected fetch link do not count, since a follower
// always has a Fetch waiting.
func (p *peers) busy() bool {
	return slices.ContainsFunc(p.links, func(l *peerLink) bool { return l.InFlight() > 0 && (l.kind != wire.LinkFetch || !l.Up()) })
}

// post gives the node an event after its current step.
func (p *peers) post(ev broker.Event) {
	if p.pending = append(p.pending, ev); len(p.pending) == 1 {
		p.m.after(kernel.Between(p.rng, 0, 200*time.Microsecond), whatPeerEvents, 0)
	}
}

// events gives the node the events queued by post, unless the process ends meanwhile.
func (p *peers) events() {
	pending := p.pending
	p.pending = nil
	for _, ev := range pending {
		if p.m.peers == p {
			p.m.step(ev)
		}
	}
}

// arm sets a timer for the link's next deadline, unless an earlier one is set.
func (l *peerLink) arm() {
	now := l.p.m.cluster.Kernel.Now()
	if at := max(l.Deadline(), now); at < l.timer {
		l.timer = at
		l.p.m.after(at.Sub(now), whatPeerTimer, uint64(l.id))
	}
}

// expire handles the link's timer: it drops a connection that has timed out, or dials a new one.
func (l *peerLink) expire() {
	m := l.p.m
	if l.removed || m.cluster.Kernel.Now() < l.timer {
		return
	}
	l.timer = clock.Never
	if dial, err := l.Expire(m.cluster.Kernel.Now()); err != nil {
		l.disconnect(err, false)
	} else if dial {
		l.conn = m.cluster.Net.Dial(m.Host(), hostOf(l.to), simnet.PeerPort, l)
	}
	l.arm()
}

// write sends the link's queued requests.
func (l *peerLink) write() {
	m := l.p.m
	for _, r := range l.Take(nil) {
		var frame []byte
		if m.guard(func() { frame = r.AppendTo(nil) }); m.Node == nil {
			return
		}
		m.cluster.BeforePeerSend(l.conn, r.Body)
		m.cluster.Net.Send(l.conn, simnet.Dialer, frame)
	}
	l.arm()
}

// disconnect closes the connection and fails its outstanding calls. The link dials again after a backoff.
// reset says that the other machine refused or reset the connection, so its process has probably ended.
func (l *peerLink) disconnect(cause error, reset bool) {
	m := l.p.m
	if t := &m.cluster.Kernel.Trace; t.Wanted() {
		t.Say(m.Name, fmt.Sprintf("%s link to node %d: %v", l.kind, l.to, cause))
	}
	m.cluster.Net.Close(l.conn, simnet.Dialer)
	l.conn = 0
	for _, ev := range l.Disconnect(m.cluster.Kernel.Now(), cause, reset) {
		l.p.post(ev)
	}
	l.arm()
}

// Opened implements simnet.Peer.
func (l *peerLink) Opened(c simnet.ConnID) { l.p.m.arrive(arrival{to: l, conn: c, kind: opened}) }

// Received implements simnet.Peer.
func (l *peerLink) Received(c simnet.ConnID, p []byte) {
	l.p.m.arrive(arrival{to: l, conn: c, kind: received, data: p})
}

// Closed implements simnet.Peer.
func (l *peerLink) Closed(c simnet.ConnID, why simnet.Reason) {
	l.p.m.arrive(arrival{to: l, conn: c, kind: closed, why: why})
}

// handle processes a network event once the process is not paused (see Machine.arrive).
func (l *peerLink) handle(a arrival) {
	switch {
	case a.conn != l.conn: // from an earlier connection
	case a.kind == opened:
		l.Connected(l.p.m.cluster.Kernel.Now())
		l.write()
	case a.kind == received:
		l.Feed(a.data)
		l.read()
	default:
		l.disconnect(errors.New(string(a.why)), a.why != simnet.PeerClosed)
	}
}

// read gives the node every response that has arrived. It stops if a step ends the process or closes the
// connection.
func (l *peerLink) read() {
	for m := l.p.m; m.peers == l.p && m.Node != nil && l.conn != 0; {
		var reply broker.Event
		var correlation int32
		var err error
		m.guard(func() { reply, correlation, err = l.Next(m.cluster.Kernel.Now()) })
		switch {
		case errors.Is(err, transport.ErrHandshake):
			m.cluster.Check.Violate("peer handshakes succeed", "%s: %v", m.Name, err)
			l.disconnect(err, false)
		case err != nil:
			m.cluster.Check.Violate("responses can be decoded", "%v", err)
			l.disconnect(err, false)
		case reply == nil: // more input is needed; a completed handshake may have released requests
			l.write()
			return
		default:
			m.cluster.Camera.Hear(l.conn, correlation)
			m.step(reply)
		}
	}
}

// hello is how the process introduces itself to other nodes.
func (m *Machine) hello() wire.PeerHello {
	h := wire.PeerHello{ClusterID: clusterID, Node: m.NodeID(), Version: "sim"}
	binary.BigEndian.PutUint64(h.Incarnation[:], m.Generation)
	h.Incarnation[8] = byte(m.Index + 1)
	return h
}
