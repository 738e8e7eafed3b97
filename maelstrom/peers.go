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
	"github.com/pawlbroker/pawl/broker/transport"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/maelstrom/mesh"
)

// peerLink connects a transport.Link to successive mesh connections.
type peerLink struct {
	c     *carrier
	to    wire.Peer
	kind  wire.Link
	state *transport.Link
	conn  *mesh.Conn // nil while disconnected
}

// SetPeers implements broker.Peers.
func (r *carrier) SetPeers(list []wire.Peer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.links = slices.DeleteFunc(r.links, func(l *peerLink) bool {
		gone := !slices.Contains(list, l.to)
		if gone {
			l.Closed(transport.ErrClosed)
		}
		return gone
	})
	for _, p := range list {
		for kind := range wire.Link(wire.LinkCount) {
			if r.find(p.ID, kind) == nil {
				state := transport.NewLink(transport.DefaultLinkConfig(), r.self, p, kind, rand.New(rand.NewPCG(rand.Uint64(), 0)))
				r.links = append(r.links, &peerLink{c: r, to: p, kind: kind, state: state})
			}
		}
	}
}

func (r *carrier) find(to metadata.NodeID, kind wire.Link) *peerLink {
	for _, l := range r.links {
		if l.to.ID == to && l.kind == kind {
			return l
		}
	}
	return nil
}

// Call implements broker.Peers.
func (r *carrier) Call(to metadata.NodeID, id broker.CallID, req kmsg.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l := r.find(to, wire.LinkOf(req)); l != nil {
		if failed := l.state.Call(id, req, r.now()); failed != nil {
			r.post(failed)
		}
		l.write()
	} else if !wire.OneWay(req) {
		r.post(broker.PeerReply{From: to, Call: id, Err: wire.ErrNotSent})
	}
}

func (l *peerLink) tick(now time.Time) {
	if dial, err := l.state.Expire(l.c.now()); err != nil {
		l.Closed(err)
	} else if dial {
		l.conn = l.c.mesh.Dial(now, l.to.Host, int(l.kind), l)
	}
}

func (l *peerLink) write() {
	for _, r := range l.state.Take(nil) {
		l.conn.Send(r.AppendTo(nil))
	}
}

// Opened implements mesh.Handler.
func (l *peerLink) Opened() {
	l.state.Connected(l.c.now())
	l.write()
}

// Received implements mesh.Handler.
func (l *peerLink) Received(p []byte) {
	l.state.Feed(p)
	for {
		reply, _, err := l.state.Next(l.c.now())
		if err != nil {
			l.c.log.Error("invalid response from peer", l.attrs(err)...)
			l.Closed(err)
		}
		if reply == nil {
			l.write()
			return
		}
		l.c.post(reply)
	}
}

// Closed implements mesh.Handler. It also closes the connection from this side.
func (l *peerLink) Closed(err error) {
	l.c.log.Debug("disconnected from peer", l.attrs(err)...)
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
	for _, ev := range l.state.Disconnect(l.c.now(), err, errors.Is(err, mesh.ErrReset)) {
		l.c.post(ev)
	}
}

func (l *peerLink) attrs(err error) []any {
	return []any{slog.Int("peer", int(l.to.ID)), slog.String("link", l.kind.String()), slog.Any("err", err)}
}
