// Package meter derives a node's counters and histograms from its events and effects.
// Meters only observe. Their zero values are ready for use.
package meter

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Requests measures the requests that a node serves.
type Requests struct {
	apis    []*apiMeter // sorted by apiMeter.sortKey
	lastAPI *apiMeter   // the latest result of api
	conns   map[uint64]*connection
}

// apiMeter has the counters of one API, either for clients or for other nodes.
type apiMeter struct {
	telemetry.Request
	sortKey int // twice the API key, plus 1 for requests from other nodes
	// oneWay means that the API has no response, and so no latency.
	oneWay bool
	// layout caches where the error codes are in the response type; see countErrors.
	layout *errorLayout
}

type connection struct {
	pending []pendingRequest // in order of arrival, and bounded by the transport
}

type pendingRequest struct {
	seq   uint64
	start clock.Instant
	api   *apiMeter
}

// Received counts a request and starts its timer.
func (m *Requests) Received(from wire.Caller, r *wire.Request, now clock.Instant) {
	a := m.api(r.Body, r.Peer != wire.NoPeer)
	a.Count++
	a.Bytes += r.Size
	if a.oneWay {
		return
	}
	c := m.conns[from.Conn]
	if c == nil {
		if m.conns == nil {
			m.conns = map[uint64]*connection{}
		}
		c = &connection{}
		m.conns[from.Conn] = c
	}
	c.pending = append(c.pending, pendingRequest{from.Seq, now, a})
}

// api returns the meter for a request, and creates it on first use.
func (m *Requests) api(req kmsg.Request, fromPeer bool) *apiMeter {
	sortKey := 2 * int(req.Key())
	if fromPeer {
		sortKey++
	}
	if m.lastAPI != nil && m.lastAPI.sortKey == sortKey {
		return m.lastAPI
	}
	i, ok := slices.BinarySearchFunc(m.apis, sortKey, func(a *apiMeter, key int) int { return cmp.Compare(a.sortKey, key) })
	if !ok {
		counters := telemetry.Request{Key: req.Key(), FromPeer: fromPeer}
		m.apis = slices.Insert(m.apis, i, &apiMeter{Request: counters, sortKey: sortKey, oneWay: wire.OneWay(req)})
	}
	m.lastAPI = m.apis[i]
	return m.lastAPI
}

// Replied records the latency and the errors of a response. Its body may be nil.
func (m *Requests) Replied(to wire.Caller, body wire.Body, now clock.Instant) {
	c := m.conns[to.Conn]
	if c == nil {
		return
	}
	for i, p := range c.pending {
		if p.seq == to.Seq {
			if !wire.IsPartial(body) {
				c.pending = slices.Delete(c.pending, i, i+1)
				p.api.Latency.Observe(now.Sub(p.start))
			}
			p.api.countErrors(body)
			return
		}
	}
}

// ConnectionClosed forgets the pending requests of a connection.
func (m *Requests) ConnectionClosed(conn uint64) { delete(m.conns, conn) }

// Sample copies the counters to s.
func (m *Requests) Sample(s *telemetry.Sample) {
	s.Requests = make([]telemetry.Request, len(m.apis))
	for i, a := range m.apis {
		s.Requests[i] = a.Request
		s.Requests[i].Errors = slices.Clone(a.Errors)
	}
}
