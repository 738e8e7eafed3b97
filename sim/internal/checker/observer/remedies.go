package observer

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/checker/replication"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// remedyChecker checks that a broker takes a remedy only after it has seen the fault. A needless remedy loses no record,
// so the other checks would take it for the effect of some fault.
type remedyChecker struct {
	base
	processes []remedyEvidence // by machine
}

// remedyEvidence is what a running process has sent and received. Its instants are readings of the node's clock.
type remedyEvidence struct {
	heartbeats map[broker.CallID]clock.Instant // when those without a response were sent
	// freshUntil is freshFor after the sending of the last heartbeat whose response has confirmed the node's metadata.
	freshUntil clock.Instant
	freshFor   time.Duration

	fetchConns   map[metadata.NodeID]fetchConn
	fencesItself bool
}

// fetchConn is the open connection of a follower's latest Fetch with a session. A second one shows that responses arrive.
type fetchConn struct {
	id       uint64
	isProven bool
}

func newRemedyChecker(b base) *remedyChecker {
	c := &remedyChecker{base: b, processes: make([]remedyEvidence, len(b.Machines))}
	c.Taps, c.OnCalled = append(c.Taps, c), append(c.OnCalled, c.called)
	return c
}

func (c *remedyChecker) Starting(m *cluster.Machine, cfg *broker.Config) {
	c.processes[m.Index] = remedyEvidence{
		heartbeats: map[broker.CallID]clock.Instant{}, fetchConns: map[metadata.NodeID]fetchConn{},
		freshFor: cluster.Millis(cfg.Broker.Int("pawl.read.confirm.timeout.ms")) / 2,
	}
}

func (c *remedyChecker) called(m *cluster.Machine, _ metadata.NodeID, id broker.CallID, req kmsg.Request) {
	if _, ok := req.(*kmsg.BrokerHeartbeatRequest); ok {
		c.processes[m.Index].heartbeats[id] = m.Now()
	}
}

// Stepping implements cluster.Tap.
func (c *remedyChecker) Stepping(m *cluster.Machine, ev broker.Event) {
	p := &c.processes[m.Index]
	switch ev := ev.(type) {
	case broker.PeerReply:
		if resp, ok := ev.Response.(*kmsg.BrokerHeartbeatResponse); ok && resp.ErrorCode == 0 && !resp.IsFenced {
			if index, _ := wire.GetTag(&resp.UnknownTags, wire.TagReadIndex); metadata.Offset(index) <= m.Node.Image().Offset() {
				p.freshUntil = max(p.freshUntil, p.heartbeats[ev.Call].Add(p.freshFor))
			}
		}
		delete(p.heartbeats, ev.Call)
	case broker.Request:
		if req, ok := ev.Body.(*kmsg.FetchRequest); ok && ev.Peer != wire.NoPeer && req.SessionEpoch >= 0 && m.Serving() {
			p.fetchConns[ev.Peer] = fetchConn{ev.Caller.Conn, p.fetchConns[ev.Peer].id == ev.Caller.Conn}
		}
	case broker.ConnClosed:
		for node, conn := range p.fetchConns { //pawl:unordered entries are independent
			if conn.id == ev.Conn {
				delete(p.fetchConns, node)
			}
		}
	}
}

// Replied implements cluster.Tap.
func (c *remedyChecker) Replied(m *cluster.Machine, _ broker.Caller, resp wire.Response) {
	if resp.Close && resp.Body != nil && m.Now() < c.processes[m.Index].freshUntil && !m.Stopping && !c.Unmodelled {
		c.Check.Violate(replication.CheckNeedlessClose, "%s closes a connection after %T", m.Name, resp.Body)
	}
}

func (c *remedyChecker) Stepped(m *cluster.Machine, _ broker.Event) {
	p := &c.processes[m.Index]
	fencesItself := m.Node.Table().ShouldSelfFence()
	if fencesItself && !p.fencesItself && !p.isCutOff(m) {
		c.Check.Violate(replication.CheckNeedlessSelfFencing, "%s fences itself at metadata offset %d", m.Name, m.Node.Image().Offset())
	}
	p.fencesItself = fencesItself
}

// isCutOff reports whether a node leads a partition that could commit on the active replicas that cannot fetch from it.
func (p *remedyEvidence) isCutOff(m *cluster.Machine) bool {
	image := m.Node.Image()
	for state := range image.PartitionsOf(m.NodeID()) {
		cutOff := 0
		for _, node := range state.Replicas {
			if b, ok := image.Broker(node); ok && b.Active() && node != m.NodeID() && !p.fetchConns[node].isProven {
				cutOff++
			}
		}
		if state.Leader == m.NodeID() && cutOff >= image.EffectiveMinISR(state) {
			return true
		}
	}
	return false
}
