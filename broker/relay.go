package broker

// A transaction needs its coordinator and its partitions' leaders to reach each other. A broken link between two
// brokers fences neither, so their requests go through the controller, which both reach, for as long as it lasts.

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
)

const (
	// tagRelayTo of a peer's request is the node that it is meant for. It needs metadata.LevelClusterDefaults.
	tagRelayTo = wire.FirstTag + 190
	// relayAfter is how long all calls to a broker must have failed.
	relayAfter = time.Second
	// relayFor is how long after the last failure the link is tried again, unless other calls use it anyway.
	relayFor = time.Minute
)

type relay struct {
	failures map[metadata.NodeID]callFailures // of the peers whose last call failed
	pending  map[uint64]wiring.Request        // the requests that this node relays, by the number of its call
	lastSeq  uint64
}

// callFailures has the times of the first and last of consecutive failures.
type callFailures struct{ first, last clock.Instant }

func (r *relay) observe(reply PeerReply, now clock.Instant) {
	switch f, ok := r.failures[reply.From]; {
	case reply.Err == nil:
		delete(r.failures, reply.From)
	case ok:
		r.failures[reply.From] = callFailures{f.first, now}
	default:
		r.failures[reply.From] = callFailures{now, now}
	}
}

// relayable returns a copy of a request that may be relayed, and the copy's tags. For any other it returns nil.
func relayable(req kmsg.Request) (kmsg.Request, *kmsg.Tags) {
	switch req := req.(type) {
	case *kmsg.AddPartitionsToTxnRequest:
		c := *req
		return &c, &c.UnknownTags
	case *kmsg.WriteTxnMarkersRequest:
		c := *req
		return &c, &c.UnknownTags
	}
	return nil, nil
}

// nextHop returns the node to which a request for a peer is sent, and the request in the form that it needs.
func (n *Node) nextHop(to metadata.NodeID, req kmsg.Request) (metadata.NodeID, kmsg.Request) {
	f, now := n.relay.failures[to], n.env.Clock.Now()
	if f.last.Sub(f.first) < relayAfter || now.Sub(f.last) >= relayFor {
		return to, req
	}
	controller := n.Leader()
	isThirdNode := controller != metadata.NoNode && controller != n.cfg.ID && controller != to
	relayed, tags := relayable(req)
	if relayed == nil || !isThirdNode || n.Image().FeatureLevel() < metadata.LevelClusterDefaults {
		return to, req
	}
	*tags = kmsg.Tags{} // these requests have no others at the top level
	wire.SetTag(tags, tagRelayTo, int64(to))
	return controller, relayed
}

// relayRequest passes on a peer's request that is meant for another node, and reports whether it has.
func (n *Node) relayRequest(r *Request) bool {
	req, tags := relayable(r.Body)
	if req == nil {
		return false
	}
	to, ok := wire.GetTag(tags, tagRelayTo)
	if !ok {
		return false
	}
	assert.Reached("broker: request relayed around a broken link")
	*tags = kmsg.Tags{}
	n.relay.lastSeq++
	n.relay.pending[n.relay.lastSeq] = r.ref()
	n.call(relayID, metadata.NodeID(to), n.relay.lastSeq, wire.Request{Body: req})
	return true
}

func (n *Node) relayHooks() wiring.Hooks {
	n.relay = relay{failures: map[metadata.NodeID]callFailures{}, pending: map[uint64]wiring.Request{}}
	return wiring.Hooks{Response: func(result wiring.Response) {
		r, resp := n.relay.pending[result.Seq], result.Message()
		delete(n.relay.pending, result.Seq)
		if resp == nil {
			resp = r.Body.ResponseKind() // the sender takes an empty response for a lost one
		}
		n.reply(r.Caller, resp)
	}}
}
