package broker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// A component connects one state machine to the rest of the node. Components run from the end
// of recovery until the closing phase.
type component interface {
	// nextWake returns when wake is due, or clock.Never.
	nextWake() clock.Instant
	wake(now clock.Instant)
	// flush drains the state machine's output, and reports whether there was any.
	flush() bool
	// handleResponse takes the result of a request sent with Node.call. r.Call is the seq that was passed
	// there.
	handleResponse(r PeerReply)
}

// newComponents lists the node's components, in the order in which they wake and flush.
func (n *Node) newComponents() []component {
	return []component{
		replicationComponent{n},
		controllerComponent{n},
		membershipComponent{n},
		forwardingComponent{n},
		fetcherComponent{n},
		&n.cluster.coordinators,
		&n.cluster.transactions,
		&n.cluster.shares,
		tierComponent{n},
		&n.cluster.schemas,
		schemaLookupComponent{n},
	}
}

// runningComponents returns the components, or none during recovery, when the controller runtime does
// not exist yet.
func (n *Node) runningComponents() []component {
	if n.cluster.controller == nil {
		return nil
	}
	return n.components
}

// flushComponents flushes each component once, and reports whether any had output.
func (n *Node) flushComponents() (busy bool) {
	for _, c := range n.runningComponents() {
		if c.flush() {
			busy = true
		}
		// A flush may end the node's life cycle, after which no component may run.
		if n.phase >= closing {
			return true
		}
	}
	return busy
}

// localConn is the connection id of the requests that a node sends to itself.
const localConn = ^uint64(0)

// call sends a request on behalf of a component to a node, which may be this one.
func (n *Node) call(from component, to metadata.NodeID, seq uint64, req kmsg.Request) {
	switch {
	case to == n.cfg.ID:
		n.callLocal(from, seq, wire.Request{Body: req})
	case n.env.Peers == nil: // the host has no peer network
		from.handleResponse(PeerReply{From: to, Call: CallID(seq), Err: wire.ErrPeerGone})
	default:
		n.env.Peers.Call(to, n.callID(from, seq), req)
	}
}

// callID combines a component's sequence number with its position, so that a response is
// routed without a lookup table.
func (n *Node) callID(from component, seq uint64) CallID {
	return CallID(seq)*CallID(len(n.components)) + CallID(slices.Index(n.components, from))
}

// handlePeerReply passes a response to the component that made the call.
func (n *Node) handlePeerReply(r PeerReply) {
	count := CallID(len(n.components))
	from := n.components[r.Call%count]
	r.Call /= count
	from.handleResponse(r)
}

// callLocal dispatches a request from this node to itself, without the network.
func (n *Node) callLocal(from component, seq uint64, r wire.Request) {
	r.Peer = n.cfg.ID
	// An automatic topic creation carries the identity of the client that caused it in tagged fields.
	r.SetContext(wire.AttachedContext(r.Body)) // no effect on a forwarded request
	n.handleRequest(Request{Caller: Caller{Conn: localConn, Seq: uint64(n.callID(from, seq))}, Request: r})
}

// handleLocalReply handles the response to a request from callLocal.
func (n *Node) handleLocalReply(r wire.Reply) {
	reply := PeerReply{From: n.cfg.ID, Call: CallID(r.Caller.Seq), Response: r.Response.Body, Err: r.Response.Err}
	if r.Response.Close {
		reply.Err = wire.ErrPeerGone
	}
	n.handlePeerReply(reply)
}

// sendOneWay sends a one-way request to another node. A request to this node is dropped.
func (n *Node) sendOneWay(to metadata.NodeID, req kmsg.Request) {
	if n.env.Peers != nil && to != n.cfg.ID {
		// No response will arrive, so the call id is unused.
		n.env.Peers.Call(to, 0, req)
	}
}
