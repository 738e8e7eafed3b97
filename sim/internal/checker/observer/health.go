package observer

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// healthReports checks each evaluation of each node's monitor.
type healthReports struct {
	base
	checked     map[int]*health.Output // by machine
	notified    int                    // prefix of Cluster.Notifications that was checked
	told        map[string]health.State
	unsettledAt clock.Instant
	settleTime  time.Duration // how long nodes may disagree about the notifier after a fault
}

func newHealthReports(b base) *healthReports {
	return &healthReports{base: b, checked: map[int]*health.Output{}, told: map[string]health.State{}}
}

func (c *healthReports) Starting(_ *cluster.Machine, cfg *broker.Config) {
	c.settleTime = cluster.SettleTime + max(7*time.Second, 10*cluster.Millis(cfg.Broker.Int("pawl.monitor.interval.ms")))
}

func (c *healthReports) Stepped(m *cluster.Machine, _ broker.Event) {
	if m.Monitor == nil || m.Monitor == c.checked[m.Index] {
		return
	}
	c.checked[m.Index] = m.Monitor
	s := m.Monitor.Status
	for _, p := range slices.Concat(s.Problems, s.Notices) {
		if p.Text == "" || p.Cause == "" || p.NextStep == "" {
			c.Check.Violate("problems have a cause and a next step", "%s reports %s of %s without", m.Name, p.Kind, p.Name())
		}
	}
	settled := c.settled(s)
	if settled {
		c.Count("health report checked without faults")
		c.checkAgreement(m, s)
	}
	for _, n := range c.Notifications[c.notified:] {
		if settled && c.told[n.Key()] == n.State {
			c.Check.Violate("an alert is sent once", "%s sent %s %s again", m.Name, n.Key(), n.State)
		}
		c.told[n.Key()] = n.State
	}
	c.notified = len(c.Notifications)
}

func (c *healthReports) settled(s *health.Status) bool {
	now := c.Kernel.Now()
	for _, m := range c.Machines {
		if c.unsettledAt = max(c.unsettledAt, min(m.DisturbedUntil, now)); s.Partial || !healthy(m) || !m.Node.Connected() && !m.Node.Leased() {
			c.unsettledAt = now
		}
	}
	return now.Sub(c.unsettledAt) > c.settleTime
}

func (c *healthReports) checkAgreement(m *cluster.Machine, s *health.Status) {
	for _, other := range c.Machines {
		if n := other.Monitor.Status.Notifier; n < 0 || n != s.Notifier {
			c.Check.Violate("one node sends alerts", "the notifier is %d on %s and %d on %s", s.Notifier, m.Name, n, other.Name)
		}
	}
	for _, a := range s.Alerts {
		if a.State == health.Firing && (a.Kind == health.NoController || a.Kind == health.NodeFenced) {
			c.Check.Violate("alerts resolve", "%s is firing on %s without a fault", a.Key(), m.Name)
		}
	}
}
