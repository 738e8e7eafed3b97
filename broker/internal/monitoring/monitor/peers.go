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

// longAgo is before every instant.
const longAgo = clock.Instant(math.MinInt64 / 2)

// peer is what a node knows of another.
type peer struct {
	node    metadata.NodeID
	addedAt clock.Instant
	heardAt clock.Instant // or longAgo
	down    bool          // its connection was refused or reset since heardAt

	report       *report // the latest, or nil
	reportedAt   clock.Instant
	reportedWall int64

	pingedAt clock.Instant
	answered bool // the last ping has been answered
	// timed means that the last ping measures a round trip. That needs the ping before it to have been
	// answered, since otherwise it may have waited for a connection.
	timed                       bool
	roundTrips, roundTripMicros int64
}

func (p *peer) ping(now clock.Instant) {
	p.pingedAt, p.timed, p.answered = now, p.answered && !p.down, false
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

// update makes the set match the registered brokers.
func (s *peerSet) update(image metadata.Image, self metadata.NodeID, now clock.Instant) {
	var list []*peer
	for b := range image.Brokers() {
		if b.Node == self {
			continue
		}
		p := s.find(b.Node)
		if p == nil {
			p = &peer{node: b.Node, addedAt: now, heardAt: longAgo, down: b.Fenced}
		}
		if image.FeatureLevel() < metadata.LevelOperations {
			p.addedAt = now // nodes send no reports at this level, so silence counts only from the upgrade
		}
		list = append(list, p)
	}
	s.list = list
}

func (s *peerSet) fresh(p *peer, now clock.Instant) bool {
	return p.report != nil && now.Sub(p.reportedAt) < s.timeout
}

// reporting returns the peers with a recent report.
func (s *peerSet) reporting(now clock.Instant) []*peer {
	return slices.DeleteFunc(slices.Clone(s.list), func(p *peer) bool { return !s.fresh(p, now) })
}

// receive records that a peer was heard from, and returns the report in its message, or nil.
func (s *peerSet) receive(msg *wire.HealthReport, now clock.Instant, wall int64) *report {
	p := s.find(msg.Node)
	if p == nil {
		return nil
	}
	if msg.Reply && !p.answered && msg.SentAt == int64(p.pingedAt) {
		if p.answered = true; p.timed && !p.down {
			p.roundTrips++
			p.roundTripMicros += now.Sub(p.pingedAt).Microseconds()
		}
	}
	p.heardAt, p.down = now, false
	r := decodeReport(msg.Payload)
	if r != nil {
		p.report, p.reportedAt, p.reportedWall = r, now, wall
	}
	return r
}
