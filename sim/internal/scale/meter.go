package scale

import (
	"fmt"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// meter measures the cost of the current phase of the scale scenario: the events that the nodes handle (their steps),
// the CPU time of those, and the network's messages.
type meter struct {
	phase Phase
	cpu   func() time.Duration
}

// attachMeter makes a meter watch the cluster's network and the nodes that start from now on. cpu returns the CPU time
// of the calling thread, or is nil if that is not to be measured.
func attachMeter(c *cluster.Cluster, cpu func() time.Duration) *meter {
	m := &meter{cpu: cpu}
	if cpu == nil {
		m.cpu = func() time.Duration { return 0 }
	}
	c.Net.Watch = m
	c.NewNode = func(cfg broker.Config, env broker.Env) cluster.Node { return meteredNode{broker.New(cfg, env), m} }
	return m
}

// Sent implements simnet.Watcher, as do the three methods after it.
func (m *meter) Sent(_ simnet.ConnID, _ simnet.Side, p []byte) {
	m.phase.Messages++
	m.phase.Bytes += int64(len(p))
}

func (*meter) Dialed(simnet.ConnID, simnet.Host, simnet.Host, simnet.Port) {}
func (*meter) Arrived(simnet.ConnID, simnet.Side, int)                     {}
func (*meter) Lost(simnet.ConnID, simnet.Side)                             {}

type meteredNode struct {
	*broker.Node
	meter *meter
}

// Step implements cluster.Node.
func (n meteredNode) Step(ev broker.Event) {
	began := n.meter.cpu()
	n.Node.Step(ev)
	took := n.meter.cpu() - began
	p := &n.meter.phase
	p.Steps++
	p.StepCPU += took
	if took > p.LongestStep {
		p.LongestStep, p.LongestEvent = took, describeEvent(ev)
	}
}

// describeEvent returns the name of an event's request, response or job.
func describeEvent(ev broker.Event) string {
	var subject any = ev
	switch ev := ev.(type) {
	case broker.Request:
		subject = ev.Body
	case broker.JobDone:
		subject = ev.Job
	case broker.PeerReply:
		if ev.Response != nil {
			subject = ev.Response
		}
	}
	_, name, _ := strings.Cut(fmt.Sprintf("%T", subject), ".")
	return name
}
