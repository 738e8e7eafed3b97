package cluster

// This file simulates the webhook to which the nodes' health monitors send alerts.

import (
	"encoding/json"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/swarm"
)

const webhookLatency = 5 * time.Millisecond

// monitored reports whether the nodes run their health monitors, which cost a tenth of a run. They do if a scenario
// or demotion may need them, and in one of five other runs.
func (c *Cluster) monitored() bool {
	switch c.Config.Scenario {
	case swarm.AnyScenarios, swarm.NotifierOutage, swarm.LostMajority:
		return true
	}
	return c.Config.Degradation.DemotionMillis > 0 || c.Kernel.Stream("health monitors").IntN(5) == 0
}

// monitorSettings lets alerts fire and resolve within a run. A scenario keeps pawl's defaults.
func (c *Cluster) monitorSettings() []metadata.Config {
	if c.Scenario != nil {
		return nil
	}
	return []metadata.Config{Setting("pawl.monitor.interval.ms", 650), {Name: health.RulesSetting, Value: "*.for=1s,*.keep=1s"}}
}

// handleMonitorOutput receives the output of the node's monitor (broker.Env.Monitored), and posts undelivered
// notifications to the webhook. The webhook always accepts them, but the process may end before the
// response arrives, and then they are sent again.
func (m *Machine) handleMonitorOutput(out *health.Output) {
	c := m.cluster
	m.Monitor = out
	if out.State != nil {
		m.monitorState = out.State
	}
	if len(m.webhookInFlight) > 0 || len(out.Undelivered) == 0 {
		return
	}
	for _, n := range out.Undelivered {
		c.Count("alert notification")
		c.Kernel.Trace.Line(m.Name, "webhook: "+n.Key()+" "+string(n.State))
		c.Notifications = append(c.Notifications, n)
		m.webhookInFlight = append(m.webhookInFlight, n.ID)
	}
	m.setTimer(webhookLatency, timerWebhookResponse, 0)
}

// webhookResponded tells the node which notifications were delivered.
func (m *Machine) webhookResponded() {
	payload, _ := json.Marshal(health.HostReport{Delivered: m.webhookInFlight}) // cannot fail for this type
	m.webhookInFlight = nil
	m.step(broker.Request{Request: wire.Request{Peer: m.NodeID(), Body: &wire.HealthReport{Node: m.NodeID(), Payload: payload}}})
}
