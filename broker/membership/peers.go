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

// Peers returns the nodes that self may call, with their addresses. An address has three possible sources:
//   - registered: in the node's registration in the image.
//   - configured: among the controllers that this node was started with (known.Configured).
//   - announced: in the node's own messages to this one (known.Heard).
//
// The registered address is preferred. But a node that restarts at another address must be reachable before
// it can register, so a fenced node's announced address overrides it. Without a controller no node can be
// fenced and all may have moved, so announced and configured addresses then override all registrations.
//
// Some registrations are not used at all. A data directory that was copied from another cluster has
// registrations that point at that cluster, so none is used until self is registered at its own address. Also
// ignored are those that the controller has marked as stale, and those that RecordElectionAddress has
// found to be outdated.
func Peers(image metadata.Image, known *KnownPeers, self metadata.NodeID, hasController bool) []wire.Peer {
	var peers []wire.Peer
	own, ok := image.Broker(self)
	// The registrations are trusted if this node has no address, or is registered at its own.
	trustRegistrations := known.Self.Port == 0 || (ok && registeredPeer(own) == known.Self)
	for b := range image.Brokers() {
		if b.Node == self || b.PeerPort == 0 || !trustRegistrations || image.StaleAddress(b) {
			continue
		}
		// The node has used another address during an election, so its registration is out of date.
		if epoch, ok := known.outdated[b.Node]; ok && epoch == b.Epoch {
			continue
		}
		peer := registeredPeer(b)
		if configured, ok := findPeer(known.Configured, b.Node); ok && !hasController {
			peer = configured
		}
		if announced, ok := findPeer(known.Heard, b.Node); ok && (b.Fenced || !hasController) {
			peer = announced
		}
		peers = append(peers, peer)
	}
	// Add the nodes that have no usable registration. An announced address takes precedence over a
	// configured one.
	for _, list := range [...][]wire.Peer{known.Heard, known.Configured} {
		for _, p := range list {
			if _, ok := findPeer(peers, p.ID); p.ID != self && !ok {
				peers = append(peers, p)
			}
		}
	}
	return peers
}

func registeredPeer(b *metadata.Broker) wire.Peer {
	return wire.Peer{ID: b.Node, Host: b.PeerHost, Port: b.PeerPort}
}

func findPeer(peers []wire.Peer, node metadata.NodeID) (wire.Peer, bool) {
	i := slices.IndexFunc(peers, func(p wire.Peer) bool { return p.ID == node })
	if i < 0 {
		return wire.Peer{}, false
	}
	return peers[i], true
}

// KnownPeers holds the configured and the announced addresses of other nodes.
//
// An announced address that keeps changing means that two nodes share an id, and following both would
// reconnect endlessly. So a node's first change of address is accepted at once, but starts a hold-down time,
// during which further changes are ignored.
type KnownPeers struct {
	Self       wire.Peer       // this node's own address, or zero if it has none
	Configured []wire.Peer     // the controllers that this node was started with
	Heard      []wire.Peer     // the announced addresses, one per node, oldest first
	changes    []addressChange // the latest of each node that has changed its address, oldest first
	// outdated has, by node, the broker epoch of a registration whose address must not be used; see
	// RecordElectionAddress.
	outdated map[metadata.NodeID]metadata.BrokerEpoch
}

// RecordElectionAddress notes that the node registered as b has sent a Raft message from address while there was no
// controller. If that is not its registered address, the registration is marked as outdated. Otherwise Peers
// would return to the old address as soon as a controller is elected, and that controller may need this
// node's acknowledgement to commit anything, including the new registration.
func (k *KnownPeers) RecordElectionAddress(b *metadata.Broker, address string) {
	if peer, ok := parsePeer(b.Node, address); !ok || peer == registeredPeer(b) {
		return
	}
	if k.outdated == nil {
		k.outdated = map[metadata.NodeID]metadata.BrokerEpoch{}
	}
	k.outdated[b.Node] = b.Epoch
}

// addressChange is the latest accepted change of a node's address.
type addressChange struct {
	node     metadata.NodeID
	at       clock.Instant
	holdDown time.Duration // how long further changes are ignored
	warned   bool          // an ignored change has been logged
}

const (
	// maxAnnounced bounds the memory that unregistered nodes can occupy.
	maxAnnounced = 100
	// The hold-down time doubles, up to maxHoldDown, whenever a node changes its address again
	// soon after the previous hold-down has ended.
	minHoldDown, maxHoldDown = 10 * time.Second, 10 * time.Minute
)

// RecordAnnouncement records that a node has announced an address, as host:port. It reports whether Heard has
// changed, and returns a warning if two nodes seem to share the id.
func (k *KnownPeers) RecordAnnouncement(node metadata.NodeID, address string, now clock.Instant) (changed bool, line *LogEntry) {
	peer, ok := parsePeer(node, address)
	if !ok || slices.Contains(k.Heard, peer) {
		return false, nil
	}
	if from, ok := findPeer(k.Heard, node); ok {
		if held, line := k.checkHoldDown(from, peer, now); held {
			return false, line
		}
	}
	peers := slices.DeleteFunc(slices.Clone(k.Heard), func(p wire.Peer) bool { return p.ID == node })
	// At the limit, forget the oldest announcement.
	if len(peers) == maxAnnounced {
		peers = peers[1:]
	}
	k.Heard = append(peers, peer)
	return true, nil
}

// checkHoldDown reports whether a change of address must be ignored because it falls in the hold-down time.
// The first such change of each hold-down time also returns a warning. A change that is accepted starts a
// new hold-down time.
func (k *KnownPeers) checkHoldDown(from, to wire.Peer, now clock.Instant) (held bool, line *LogEntry) {
	i := slices.IndexFunc(k.changes, func(c addressChange) bool { return c.node == to.ID })
	if i < 0 { // the node's first change of address
		if len(k.changes) == maxAnnounced {
			k.changes = slices.Delete(k.changes, 0, 1)
		}
		k.changes = append(k.changes, addressChange{node: to.ID, at: now, holdDown: minHoldDown})
		return false, nil
	}
	last := &k.changes[i]
	elapsed := now.Sub(last.at)
	switch {
	case elapsed >= 2*last.holdDown:
		// The address has been stable for a while, so the hold-down time starts over.
		*last = addressChange{node: to.ID, at: now, holdDown: minHoldDown}
	case elapsed >= last.holdDown:
		// The change comes soon after the hold-down time. Accept it, but hold the next one for longer.
		*last = addressChange{node: to.ID, at: now, holdDown: min(2*last.holdDown, maxHoldDown)}
	case last.warned:
		return true, nil
	default:
		last.warned = true
		return true, &LogEntry{Level: slog.LevelWarn, Text: "duplicate node id; stop one of the nodes or give it another --node-id", Attrs: []slog.Attr{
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
