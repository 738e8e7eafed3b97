package delay

import (
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
)

// throttles bounds how long any replication throttle may hold a replica back. It charges the records of all Fetch
// responses to one limit, which has the lowest rate of any node.
type throttles struct {
	rates          map[metadata.NodeID]int64 // the lowest of each node, in bytes per second
	bytesPerSecond int64                     // the lowest of those
	paidAt         clock.Instant             // when the records so far are within that rate
	largestBytes   int64                     // of one partition in one response
}

// maxRate stands for all higher rates. It is the default of pawl.rebalance.rate.
const maxRate = 32 << 20

// trackRates records the rates that a machine has after a metadata change.
func (c *checker) trackRates(m *cluster.Machine, delta metadata.Delta) {
	if delta.Image.FeatureLevel() >= metadata.LevelGuards && len(delta.BrokerConfigs) == 0 {
		return // see waitsForThrottle
	}
	t, now, config := &c.throttles, c.now(), c.brokerConfig.WithDynamic(delta.Image, m.NodeID())
	t.rates[m.NodeID()] = min(config.Int("leader.replication.throttled.rate"), config.Int("follower.replication.throttled.rate"),
		config.Int("pawl.rebalance.rate"))
	owedBytes := max(0, t.paidAt.Sub(now)).Milliseconds() * t.bytesPerSecond / 1000
	lowest := int64(maxRate)
	for _, rate := range t.rates { //pawl:unordered a minimum
		lowest = min(lowest, max(rate, 1))
	}
	if lowest != t.bytesPerSecond {
		t.bytesPerSecond = lowest
		t.paidAt = now.Add(t.timeFor(owedBytes))
	}
}

func (t *throttles) timeFor(bytes int64) time.Duration {
	return withDrift(time.Duration(bytes*1_000_000/t.bytesPerSecond) * time.Microsecond)
}

func (t *throttles) charge(resp *wire.FetchResponse, now clock.Instant) {
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			if bytes := resp.Topics[i].Partitions[j].Records.Len; bytes > 0 {
				t.paidAt, t.largestBytes = max(t.paidAt, now).Add(t.timeFor(bytes)), max(t.largestBytes, bytes)
			}
		}
	}
}

// allowThrottle allows for a throttle that may slow the replicas of p outside the ISR. Each other partition may have
// its turn first, even if it then fetches nothing.
func (c *checker) allowThrottle(topic *metadata.Topic, p *metadata.Partition) {
	image, t := c.Check.Newest(), &c.throttles
	_, planned := image.PlannedMove(p.Topic, p.Index)
	listed := slices.ContainsFunc(topic.Configs, func(c metadata.Config) bool { return strings.HasSuffix(c.Name, ".throttled.replicas") })
	if !planned && !listed {
		return
	}
	until := t.paidAt
	for other := range image.AllTopics() {
		until = until.Add(t.timeFor(int64(other.Partitions) * t.largestBytes))
	}
	c.allow(exempt.DelayThrottle, until)
}
