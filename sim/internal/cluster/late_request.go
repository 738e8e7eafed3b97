package cluster

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// firstLateConn is above the ids of the network's connections, and fits a timer's parameter.
const firstLateConn simnet.ConnID = 1 << 31

// PeerRequest is a request between two nodes that Cluster.Intercept may take from its link. A request that is taken
// is as if its connection broke after the write: the sender gets no response, and the receiver may still read it after
// the requests of the next connection.
type PeerRequest struct {
	From, To *Machine
	Body     kmsg.Request // valid only during Intercept

	call broker.CallID
}

// Take returns the two ends of a taken request. fail tells the sender that the outcome is unknown, and must be called
// once. deliver gives the request to the receiver, and may be called once. Neither affects a later process, and
// neither may be called within a node's step. The link counts as disturbed for limit, or only in
// RequestsLateUntil if the request is no part of replication.
func (r PeerRequest) Take(limit time.Duration) (fail, deliver func()) {
	c := r.From.cluster
	switch until := c.Kernel.Now().Add(limit); r.Body.(type) {
	case *kmsg.FetchRequest, *wire.Progress:
		c.Net.MarkDisturbed(r.From.Host(), r.To.Host(), until)
	default:
		c.lateUntil[pairOf(r.From, r.To)] = max(c.RequestsLateUntil(r.From, r.To), until)
	}
	c.MarkDisturbed(limit)
	sender, receiver, oneWay := r.From.Generation, r.To.Generation, wire.OneWay(r.Body)
	hello := r.From.hello()
	data := transport.Request{Body: r.Body}.AppendTo(transport.Request{Body: &hello}.AppendTo(nil))
	fail = func() {
		if !oneWay && r.From.Generation == sender && r.From.Node != nil {
			r.From.peers.post(broker.PeerReply{From: r.To.NodeID(), Call: r.call, Err: wire.ErrPeerGone})
		}
	}
	deliver = func() {
		if r.To.Generation == receiver && r.To.Node != nil {
			r.To.server.readClosedConnection(data)
		}
	}
	return fail, deliver
}

// machinePair has the indexes of two machines, in ascending order.
type machinePair [2]int

func pairOf(a, b *Machine) machinePair {
	return machinePair{min(a.Index, b.Index), max(a.Index, b.Index)}
}

// RequestsLateUntil returns until when requests between two machines, other than those of replication, may have been
// late although their link works. It is 0 if none was taken.
func (c *Cluster) RequestsLateUntil(a, b *Machine) clock.Instant { return c.lateUntil[pairOf(a, b)] }

// readClosedConnection reads what another node has written to a connection that it has closed since. The network does
// not know that connection, so it discards the responses.
func (s *server) readClosedConnection(data []byte) {
	c, self := s.machine.cluster, s.machine.hello()
	c.lateConns++
	id := firstLateConn + c.lateConns
	l := &listener{server: s, port: simnet.PeerPort}
	l.endpoint = transport.Endpoint{Host: s.machine.Name, Port: peerPort, RemoteHost: "peer", Self: &self}
	l.Opened(id)
	l.Received(id, data)
	l.Closed(id, simnet.PeerClosed)
}

// intercepted offers a request to Cluster.Intercept if its link could deliver it now.
func (l *peerLink) intercepted(id broker.CallID, req kmsg.Request) bool {
	from := l.owner.machine
	c := from.cluster
	to := c.Machine(l.to)
	return c.Intercept != nil && l.Up() && to.Node != nil && !c.Net.Blocked(from.Host(), to.Host()) &&
		c.Intercept(PeerRequest{From: from, To: to, Body: req, call: id})
}
