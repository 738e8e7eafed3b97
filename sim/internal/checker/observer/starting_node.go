package observer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

const checkStartingNode = "a starting node defers its clients"

// startingNodeChecker checks that no client gets a response from the metadata that a node has found on its disk. That may
// lack topics, and have ACLs that were revoked since.
type startingNodeChecker struct {
	base
	early []map[broker.Caller]bool // by machine: the requests that must wait; nil once the process has served
}

func newStartingNodeChecker(b base) *startingNodeChecker {
	c := &startingNodeChecker{b, make([]map[broker.Caller]bool, len(b.Machines))}
	c.Taps = append(c.Taps, c)
	return c
}

func (c *startingNodeChecker) Starting(m *cluster.Machine, _ *broker.Config) {
	c.early[m.Index] = map[broker.Caller]bool{}
}

// Stepping implements cluster.Tap.
func (c *startingNodeChecker) Stepping(m *cluster.Machine, ev broker.Event) {
	r, isRequest := ev.(broker.Request)
	switch {
	case c.early[m.Index] == nil:
	case m.Serving():
		c.early[m.Index] = nil
	case isRequest && r.Peer == wire.NoPeer:
		c.early[m.Index][r.Caller] = r.Body.Key() != kmsg.ApiVersions.Int16() && !health.IsRequest(r.Body)
	}
}

// Replied implements cluster.Tap.
func (c *startingNodeChecker) Replied(m *cluster.Machine, caller broker.Caller, resp wire.Response) {
	if c.early[m.Index][caller] && resp.Body != nil && !m.Serving() {
		c.Check.Violate(checkStartingNode, "%s sends %T at metadata offset %d", m.Name, resp.Body, m.Node.Image().Offset())
	}
}
