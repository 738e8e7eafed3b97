package cluster

import (
	"cmp"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/scenariofile"
	"github.com/pawlbroker/pawl/sim/simnet"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// UseScenario gives the cluster a scenario's zones, latencies and roles. It must be called before the checkers attach.
func (c *Cluster) UseScenario(s *scenariofile.Scenario) {
	c.Scenario = s
	c.CheckIncrementally(s.Partitions())
	others := []simnet.Host{c.ClientHost(0)}
	for _, m := range c.Machines {
		for _, other := range others {
			c.Net.SetRoundTrip(m.Host(), other, s.RoundTrip(c.Zone(m.Host()), c.Zone(other)))
		}
		others = append(others, m.Host())
	}
}

// HasDistantZones reports whether a round trip takes a noticeable part of the heartbeat interval.
func (c *Cluster) HasDistantZones() bool {
	return c.Scenario != nil && c.Scenario.MaxRoundTrip() > 2*time.Millisecond
}

// leasesMayLapse reports whether a healthy node may be without a lease between heartbeats. A lease must outlast two
// heartbeats, each of which takes several round trips.
func (c *Cluster) leasesMayLapse() bool {
	return c.Config.Timing.LeaseMillis != 0 || c.Scenario != nil && c.Scenario.MaxRoundTrip() > 50*time.Millisecond
}

// Zone returns the zone of a host, which for a node is its broker.rack.
func (c *Cluster) Zone(h simnet.Host) string {
	switch {
	case c.Scenario == nil && c.Config.Racks == 1:
		return ""
	case c.Scenario == nil:
		return kafka.Rack(int(h) % swarm.MaxNodes % int(cmp.Or(c.Config.Racks, 3)))
	case h < c.ClientHost(0):
		return c.Scenario.Nodes[h].Zone
	}
	return c.Scenario.Load.Zone
}

// internalTopicSettings keeps the controller from adding replicas to the internal topics that a scenario describes.
func (c *Cluster) internalTopicSettings() (settings []metadata.Config) {
	if c.Scenario == nil {
		return nil
	}
	add := func(topic, setting string) {
		if t, ok := c.Scenario.InternalTopic(topic); ok {
			settings = append(settings, Setting(setting, int64(c.Scenario.TopicConfig(t).Replication)))
		}
	}
	add(metadata.ConsumerOffsets, "offsets.topic.replication.factor")
	add(metadata.TransactionState, "transaction.state.log.replication.factor")
	return settings
}
