package meter

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
)

// maxProbeBytes bounds the responses that measure a round trip. Larger ones would
// measure the bandwidth.
const maxProbeBytes = 64 << 10

// Peers measures the links to other nodes without sending anything. It times existing traffic:
//   - A Fetch that replaces a stream makes the leader end that stream, which the follower times (CallSent and CallDone).
//   - Without streams, a follower fetches again as soon as it has a response, so on the leader the time from a Fetch
//     response to the next Fetch request is a round trip (Received and Replied).
//   - This node's heartbeats to the controller are timed one at a time (CallSent and CallDone).
type Peers struct {
	peers []*peer // by node id
}

// peer has the counters of the link to one node, and the measurements in progress.
type peer struct {
	telemetry.Peer

	lastFetch wire.Caller // its latest Fetch
	// hasFetched is set once the node has sent a Fetch, and so lastFetch is valid.
	hasFetched bool
	// respondedAt is when that Fetch was answered, which starts a round trip. It is clock.Never if no round
	// trip is being timed.
	respondedAt clock.Instant

	heartbeatID uint64        // call id of the heartbeat being timed
	heartbeatAt clock.Instant // or clock.Never

	streamID   uint64 // call id of the newest open stream from that node, or 0
	replacedID uint64 // that of the stream whose end is being timed, or 0
	replacedAt clock.Instant
}

// peer returns the state of a node, and creates it on first use.
func (m *Peers) peer(node metadata.NodeID) *peer {
	i, ok := slices.BinarySearchFunc(m.peers, node, func(p *peer, node metadata.NodeID) int { return cmp.Compare(p.Node, node) })
	if !ok {
		m.peers = slices.Insert(m.peers, i, &peer{Peer: telemetry.Peer{Node: node}, respondedAt: clock.Never, heartbeatAt: clock.Never})
	}
	return m.peers[i]
}

// Received observes a request. A Fetch from another node ends the round trip that Replied has started.
func (m *Peers) Received(from wire.Caller, r *wire.Request, now clock.Instant) {
	fetch, ok := r.Body.(*kmsg.FetchRequest)
	if !ok || r.Peer == wire.NoPeer {
		return
	}
	p := m.peer(r.Peer)
	// Only an incremental fetch on the same connection follows the response at once. A fetch on a new
	// connection or without an established session follows a pause or an error.
	_, streams := wire.StreamGrantOf(fetch)
	if !streams && p.respondedAt != clock.Never && from.Conn == p.lastFetch.Conn && fetch.SessionEpoch > 0 {
		p.RoundTrips.Observe(now.Sub(p.respondedAt))
	}
	p.lastFetch = from
	p.hasFetched = true
	p.respondedAt = clock.Never
}

// Replied observes a response. For a Fetch response to another node it counts the bytes sent. It starts
// timing a round trip if the response answers that node's latest Fetch, is small, and gives the follower no
// reason to delay its next one.
func (m *Peers) Replied(to wire.Caller, body wire.Body, now clock.Instant) {
	resp, ok := body.(*wire.FetchResponse)
	if !ok {
		return
	}
	for _, p := range m.peers {
		if p.hasFetched && p.lastFetch.Conn == to.Conn {
			bytes, delaysNext := summarizeFetch(resp)
			p.SentBytes += bytes
			if to == p.lastFetch && !delaysNext && bytes <= maxProbeBytes {
				p.respondedAt = now
			}
			return
		}
	}
}

// summarizeFetch returns the bytes of records in a response, and whether the follower may
// back off or truncate before it fetches again.
func summarizeFetch(resp *wire.FetchResponse) (bytes int64, delaysNext bool) {
	delaysNext = resp.ErrorCode != wire.CodeNone
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			p := &resp.Topics[i].Partitions[j]
			bytes += p.Records.Len
			// More holds the rarely used fields, such as a diverging epoch or a new leader.
			delaysNext = delaysNext || p.ErrorCode != wire.CodeNone || p.More != nil
		}
	}
	return bytes, delaysNext
}

// PartitionsChanged discards the round trips in progress. A follower stops fetching
// from a node that leads none of its partitions, and may resume much later.
func (m *Peers) PartitionsChanged() {
	for _, p := range m.peers {
		p.respondedAt = clock.Never
	}
}

// CallSent observes a request to another node. It starts timing a heartbeat, unless one is being timed.
func (m *Peers) CallSent(to metadata.NodeID, id uint64, req kmsg.Request, now clock.Instant) {
	if fetch, ok := req.(*kmsg.FetchRequest); ok {
		if _, streams := wire.StreamGrantOf(fetch); streams {
			p := m.peer(to)
			if p.replacedID == 0 {
				p.replacedID, p.replacedAt = p.streamID, now
			}
			p.streamID = id
		}
	}
	if req.Key() != kmsg.BrokerHeartbeat.Int16() {
		return
	}
	if p := m.peer(to); p.heartbeatAt == clock.Never {
		p.heartbeatID = id
		p.heartbeatAt = now
	}
}

// Fetched observes a response from another node. A large Fetch response delays the end of its stream.
func (m *Peers) Fetched(from metadata.NodeID, response any) {
	if fetched, ok := response.(*wire.Fetched); ok && fetched.Size > maxProbeBytes {
		m.peer(from).replacedID = 0
	}
}

// CallDone observes the outcome of a call.
func (m *Peers) CallDone(from metadata.NodeID, id uint64, err error, now clock.Instant) {
	p := m.peer(from)
	if err != nil {
		p.Failures++
	}
	if id == p.streamID {
		p.streamID = 0
	}
	if id == p.replacedID {
		if err == nil {
			p.RoundTrips.Observe(now.Sub(p.replacedAt))
		}
		p.replacedID = 0
	}
	if p.heartbeatAt != clock.Never && p.heartbeatID == id {
		if err == nil {
			p.Heartbeats.Observe(now.Sub(p.heartbeatAt))
		}
		p.heartbeatAt = clock.Never
	}
}

// Sample copies the counters of the peers that are registered in s.Image to s.
func (m *Peers) Sample(s *telemetry.Sample) {
	for _, p := range m.peers {
		if _, ok := s.Image.Broker(p.Node); ok {
			s.Peers = append(s.Peers, p.Peer)
		}
	}
}
