package maelstrom

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
	"github.com/pawlbroker/pawl/maelstrom/internal/mesh"
)

// peerLink is an outbound inter-broker link. Its transport.Link is the state machine that
// encodes calls and decides when to dial. peerLink moves that link's bytes over a mesh
// connection, and opens a new one after each failure.
type peerLink struct {
	network *peerNetwork
	to      wire.Peer
	kind    wire.Link // the class of traffic, such as control or fetch; each has its own link
	state   *transport.Link
	conn    *mesh.Conn // nil while disconnected
}

// SetPeers implements broker.Peers. It closes the links to peers that are no longer listed, and
// adds one link of each kind for every new peer. The links dial later, in tick.
func (n *peerNetwork) SetPeers(peers []wire.Peer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.links = slices.DeleteFunc(n.links, func(l *peerLink) bool {
		removed := !slices.Contains(peers, l.to)
		if removed {
			l.Closed(transport.ErrClosed)
		}
		return removed
	})
	for _, p := range peers {
		for kind := range wire.Link(wire.LinkCount) {
			if n.findLink(p.ID, kind) == nil {
				state := transport.NewLink(transport.DefaultLinkConfig(), n.self, p, kind, rand.New(rand.NewPCG(rand.Uint64(), 0)))
				n.links = append(n.links, &peerLink{network: n, to: p, kind: kind, state: state})
			}
		}
	}
}

func (n *peerNetwork) findLink(to metadata.NodeID, kind wire.Link) *peerLink {
	for _, l := range n.links {
		if l.to.ID == to && l.kind == kind {
			return l
		}
	}
	return nil
}

// Call implements broker.Peers. It sends req on the peer's link for that kind of request. If the
// link is unknown, down or full, the broker gets a failed PeerReply at once, unless the request is
// one-way and so expects no reply.
func (n *peerNetwork) Call(to metadata.NodeID, id broker.CallID, req kmsg.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if l := n.findLink(to, wire.LinkOf(req)); l != nil {
		if failed := l.state.Call(id, req, n.now()); failed != nil {
			n.post(failed)
		}
		l.write()
	} else if !wire.OneWay(req) {
		n.post(broker.PeerReply{From: to, Call: id, Err: wire.ErrNotSent})
	}
}

// tick applies the link's timeouts, and dials if the link asks for a connection.
func (l *peerLink) tick(now time.Time) {
	dial, err := l.state.Expire(l.network.now())
	if err != nil {
		l.Closed(err)
	} else if dial {
		l.conn = l.network.mesh.Dial(now, l.to.Host, int(l.kind), l)
	}
}

// write sends the requests that the link has ready.
func (l *peerLink) write() {
	for _, req := range l.state.Take(nil) { // nil: no slice to reuse
		l.conn.Send(req.AppendTo(nil))
	}
}

// Opened implements mesh.Handler.
func (l *peerLink) Opened() {
	l.state.Connected(l.network.now())
	l.write()
}

// Received implements mesh.Handler. It posts each complete response to the broker.
func (l *peerLink) Received(p []byte) {
	l.state.Feed(p)
	for {
		reply, _, err := l.state.Next(l.network.now())
		if err != nil {
			l.network.log.Error("invalid response from peer", l.attrs(err)...)
			l.Closed(err)
		}
		// Either the link needs more input or it was just closed. A completed handshake may have
		// released queued requests.
		if reply == nil {
			l.write()
			return
		}
		l.network.post(reply)
	}
}

// Closed implements mesh.Handler, and is also called to close the connection from this side. It
// fails the outstanding calls and schedules the next dial.
func (l *peerLink) Closed(err error) {
	l.network.log.Debug("disconnected from peer", l.attrs(err)...)
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
	peerExited := errors.Is(err, mesh.ErrReset)
	for _, ev := range l.state.Disconnect(l.network.now(), err, peerExited) {
		l.network.post(ev)
	}
}

func (l *peerLink) attrs(err error) []any {
	return []any{slog.Int("peer", int(l.to.ID)), slog.String("link", l.kind.String()), slog.Any("err", err)}
}
