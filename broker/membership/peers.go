package membership

import (
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Peers returns the nodes that self may call, with their addresses. led says whether there is an
// active controller.
//
// A node that restarts at another address must be reachable before it can register. So the
// address that a fenced node announces overrides its registration. Without a controller no node
// can be fenced and all may have moved, so announced and configured addresses override all
// registrations.
//
// A registered address is not even a fallback if it may belong to the cluster that this one
// was copied from: while self is not registered at its own address, and if the controller has
// marked it as stale.
func Peers(image metadata.Image, known *Acquaintances, self metadata.NodeID, led bool) []wire.Peer {
	var peers []wire.Peer
	own, ok := image.Broker(self)
	inPlace := known.Self.Port == 0 || ok && registeredPeer(own) == known.Self
	for b := range image.Brokers() {
		if b.Node == self || b.PeerPort == 0 || !inPlace || image.StaleAddress(b) {
			continue
		}
		if epoch, ok := known.outdated[b.Node]; ok && epoch == b.Epoch {
			continue
		}
		at := registeredPeer(b)
		if configured, ok := find(known.Configured, b.Node); ok && !led {
			at = configured
		}
		if said, ok := find(known.Heard, b.Node); ok && (b.Fenced || !led) {
			at = said
		}
		peers = append(peers, at)
	}
	for _, list := range [...][]wire.Peer{known.Heard, known.Configured} {
		for _, p := range list {
			if _, ok := find(peers, p.ID); p.ID != self && !ok {
				peers = append(peers, p)
			}
		}
	}
	return peers
}

func registeredPeer(b *metadata.Broker) wire.Peer {
	return wire.Peer{ID: b.Node, Host: b.PeerHost, Port: b.PeerPort}
}

func find(peers []wire.Peer, node metadata.NodeID) (wire.Peer, bool) {
	i := slices.IndexFunc(peers, func(p wire.Peer) bool { return p.ID == node })
	if i < 0 {
		return wire.Peer{}, false
	}
	return peers[i], true
}

// Acquaintances are nodes that said where they listen, before anything that is
// committed says it.
//
// A node that is somewhere else than before is believed at once, but not if it
// moves to and fro: then two nodes have one id, and following both would make
// and break connections for ever.
type Acquaintances struct {
	Self       wire.Peer   // this node's own address, or zero if it has none
	Configured []wire.Peer // the controllers that this node was started with
	Heard      []wire.Peer // one for each node that spoke, those that did first in front
	moves      []move      // of those in Heard that have moved; oldest first
	// outdated has the epochs of the registrations whose nodes took part in an election from
	// another address.
	outdated map[metadata.NodeID]metadata.BrokerEpoch
}

// Electing notes that the node registered as b has sent a Raft message from address while there
// was no controller. That address overrides the registration after the election too, since the
// new controller needs it to commit anything.
func (a *Acquaintances) Electing(b *metadata.Broker, address string) {
	if peer, ok := parsePeer(b.Node, address); !ok || peer == registeredPeer(b) {
		return
	}
	if a.outdated == nil {
		a.outdated = map[metadata.NodeID]metadata.BrokerEpoch{}
	}
	a.outdated[b.Node] = b.Epoch
}

// move is when a node moved last.
type move struct {
	node   metadata.NodeID
	at     clock.Instant
	settle time.Duration // how long it may not move again
	said   bool          // that it wanted to
}

const (
	// maxIntroduced bounds what nodes that are not registered can make another
	// remember.
	maxIntroduced = 100
	// minSettle and maxSettle are how long a node stays where it moved to: twice as
	// long at every time that it moves as soon as it may.
	minSettle, maxSettle = 10 * time.Second, 10 * time.Minute
)

// Met takes note that a node says it listens at address, host:port. It reports
// whether Heard changed, and returns a line if two nodes seem to say so.
func (a *Acquaintances) Met(node metadata.NodeID, address string, now clock.Instant) (news bool, line *Line) {
	peer, ok := parsePeer(node, address)
	if !ok || slices.Contains(a.Heard, peer) {
		return false, nil
	}
	same := func(p wire.Peer) bool { return p.ID == node }
	if from, ok := find(a.Heard, node); ok {
		if stays, line := a.moved(from, peer, now); stays {
			return false, line
		}
	}
	peers := slices.DeleteFunc(slices.Clone(a.Heard), same)
	if len(peers) == maxIntroduced {
		peers = peers[1:]
	}
	a.Heard = append(peers, peer)
	return true, nil
}

// moved reports whether a node that wants to move stays where it is.
func (a *Acquaintances) moved(from, to wire.Peer, now clock.Instant) (stays bool, line *Line) {
	at := slices.IndexFunc(a.moves, func(m move) bool { return m.node == to.ID })
	if at < 0 {
		if len(a.moves) == maxIntroduced {
			a.moves = slices.Delete(a.moves, 0, 1)
		}
		a.moves = append(a.moves, move{node: to.ID, at: now, settle: minSettle})
		return false, nil
	}
	m := &a.moves[at]
	switch since := now.Sub(m.at); {
	case since >= 2*m.settle:
		*m = move{node: to.ID, at: now, settle: minSettle}
	case since >= m.settle:
		*m = move{node: to.ID, at: now, settle: min(2*m.settle, maxSettle)}
	case m.said:
		return true, nil
	default:
		m.said = true
		return true, &Line{slog.LevelWarn, "duplicate node id; stop one of the nodes or give it another --node-id", []slog.Attr{
			slog.Int("node", int(to.ID)), slog.String("address", from.String()), slog.String("other_address", to.String()),
		}}
	}
	return false, nil
}

func parsePeer(node metadata.NodeID, address string) (wire.Peer, bool) {
	colon := strings.LastIndexByte(address, ':')
	if colon < 0 {
		return wire.Peer{}, false
	}
	port, err := strconv.ParseUint(address[colon+1:], 10, 16)
	if err != nil {
		return wire.Peer{}, false
	}
	host := strings.TrimSuffix(strings.TrimPrefix(address[:colon], "["), "]")
	return wire.Peer{ID: node, Host: host, Port: int32(port)}, true
}
