package monitor

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// distantPast is before every instant.
const distantPast = clock.Instant(math.MinInt64 / 2)

// peer is what a node knows of another. Every health message that this node sends is also a ping: the peer
// echoes its send time in a reply, which gives the round-trip time.
type peer struct {
	node metadata.NodeID
	// addedAt is when this node began to expect messages from the peer. Silence counts from then.
	addedAt clock.Instant
	// lastMessageAt is the time of the peer's last message of any kind, or distantPast.
	lastMessageAt clock.Instant
	down          bool // its connection was refused or reset since lastMessageAt
	// downAt is the last time of that, and contradictions counts the messages that have cleared down since the peer's
	// last reply.
	downAt         clock.Instant
	contradictions int
	// repliedAt is the time of the peer's last reply to a ping, or the last time at which none was expected.
	repliedAt clock.Instant

	report *report // the latest, or nil
	// reportedAt and reportedWall are when that report arrived, by the monotonic and the wall clock.
	reportedAt   clock.Instant
	reportedWall int64

	pingedAt     clock.Instant
	pingAnswered bool // the last ping has been answered
	// pingTimed means that the last ping measures a round trip. That needs the ping before it to have been
	// answered, since otherwise it may have waited for a connection.
	pingTimed bool
	// The number and the total duration of the measured round trips.
	roundTrips, roundTripMicros int64
}

// refusalValidity is several times the longest delay between two attempts to connect.
const refusalValidity = 3 * time.Second

// hasExited reports whether the peer's machine keeps refusing connections, and the peer has stopped sending. A single
// reset, or refusals between its messages, may come from a firewall.
func (p *peer) hasExited(now clock.Instant, timeout time.Duration) bool {
	keepsSending := p.contradictions > 1 && now.Sub(p.lastMessageAt) < timeout
	return p.down && now.Sub(p.downAt) < refusalValidity && !keepsSending
}

// recordPing records that a message is being sent to the peer.
func (p *peer) recordPing(now clock.Instant) {
	p.pingedAt = now
	p.pingTimed = p.pingAnswered && !p.down
	p.pingAnswered = false
}

// peerSet has the other registered nodes.
type peerSet struct {
	timeout time.Duration
	list    []*peer // by node
}

func (s *peerSet) find(node metadata.NodeID) *peer {
	if i, ok := slices.BinarySearchFunc(s.list, node, func(p *peer, n metadata.NodeID) int { return cmp.Compare(p.node, n) }); ok {
		return s.list[i]
	}
	return nil
}

// update makes the set match the registered brokers. A new peer that is fenced starts as down.
func (s *peerSet) update(image metadata.Image, self metadata.NodeID, now clock.Instant) {
	var list []*peer
	for b := range image.Brokers() {
		if b.Node == self {
			continue
		}
		p := s.find(b.Node)
		if p == nil {
			p = &peer{node: b.Node, addedAt: now, lastMessageAt: distantPast, down: b.Fenced, downAt: distantPast}
		}
		list = append(list, p)
	}
	s.list = list
}

// hasRecentReport reports whether p has a report that is younger than the timeout.
func (s *peerSet) hasRecentReport(p *peer, now clock.Instant) bool {
	return p.report != nil && now.Sub(p.reportedAt) < s.timeout
}

// withRecentReport returns the peers with a recent report.
func (s *peerSet) withRecentReport(now clock.Instant) []*peer {
	return slices.DeleteFunc(slices.Clone(s.list), func(p *peer) bool { return !s.hasRecentReport(p, now) })
}

// receive records the arrival of a peer's message, and returns the report in it, or nil.
func (s *peerSet) receive(msg *wire.HealthReport, now clock.Instant, wall int64) *report {
	p := s.find(msg.Node)
	if p == nil {
		return nil
	}
	// Only the first reply to the latest ping counts.
	if msg.Reply && !p.pingAnswered && msg.SentAt == int64(p.pingedAt) {
		p.pingAnswered = true
		if p.pingTimed && !p.down && p.report.stallingLoop() == nil {
			p.roundTrips++
			p.roundTripMicros += now.Sub(p.pingedAt).Microseconds()
		}
	}
	if msg.Reply {
		p.repliedAt, p.contradictions = now, 0
	} else if p.down {
		p.contradictions++
	}
	p.lastMessageAt = now
	p.down = false
	r := decodeReport(msg.Payload)
	if r != nil {
		p.report = r
		p.reportedAt = now
		p.reportedWall = wall
	}
	return r
}
