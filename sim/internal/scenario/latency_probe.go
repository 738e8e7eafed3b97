package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/sim/internal/checker/liveness"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// latencyProbe is the only client of a cluster, so no later request can hide a missed
// wake-up. It bounds the time of each operation, retries included.
type latencyProbe struct {
	*env
	client    *liveness.Customer // sends the requests and checks the responses; nil before open
	rng       *rand.Rand
	condition string
	// healthy lists the nodes that must not be fenced. The first serves metadata.
	healthy []metadata.NodeID
	// extra is what the condition may add to the latency of an operation.
	extra time.Duration
	// commits says that __consumer_offsets is available.
	commits bool
}

// connect returns new connections that do not time out before the bound.
func (p *latencyProbe) connect() *client.Cluster {
	conns := p.ConnectProbe(cluster.HealLimit)
	conns.Prefer(p.Machine(p.healthy[0]).Index)
	return (*client.Cluster)(conns)
}

// open creates a partition on up to three of the nodes, led by the first.
func (p *latencyProbe) open(nodes []metadata.NodeID) {
	p.Count("latency checked with " + p.condition)
	c := p.newProbe()
	c.Nodes, c.Topic.Partitions, c.Topic.Replication = nodes, 1, int16(min(len(nodes), 3))
	c.Topic.Configs["min.insync.replicas"] = "1"
	c.Cluster = p.connect()
	c.Open()
	c.Write()
	c.Commit()
	p.AwaitConvergence()
	p.client, c.Wait = c, p.wait
	c.Violate = func(_, format string, args ...any) {
		p.Check.Violate("latency is bounded", "with %s, no success within %v: %s", p.condition, p.limit(), fmt.Sprintf(format, args...))
	}
}

// close deletes the topic once the cluster has recovered.
func (p *latencyProbe) close() {
	p.Disturb(0)
	p.AwaitConvergence()
	if c := p.client; !p.Failed() {
		c.Cluster, c.Wait, c.Violate = (*client.Cluster)(p.Probe), p.RunUntil, p.Check.Violate
		c.Close()
	}
}

// limit allows for the messages and disk jobs of a replicated write. It is below the
// 500 ms after which a follower would fetch again without a wake-up.
func (p *latencyProbe) limit() time.Duration {
	limit := 30*time.Millisecond + time.Duration(10*p.Config.NetMicros+10*p.Config.DiskMicros)*time.Microsecond + p.extra
	if p.Config.Timing.LeaseMillis != 0 && p.Check.Newest().FeatureLevel() < metadata.LevelAvailability {
		limit += heartbeatInterval // only the next heartbeat can confirm the leader
	}
	return limit
}

// wait is the client's Wait function. It lets the cluster idle for a random time, and then waits for
// done up to the latency bound, ignoring the limit that the client passes.
func (p *latencyProbe) wait(_ time.Duration, done func() bool) bool {
	p.watch(kernel.Skewed(p.rng, 0, 600*time.Millisecond), p.Ended)
	return p.watch(p.limit(), done)
}

// watch is RunUntil with a check that no healthy node is fenced.
func (p *latencyProbe) watch(limit time.Duration, done func() bool) bool {
	return p.RunUntil(limit, func() bool {
		if i := slices.IndexFunc(p.healthy, p.fenced); i >= 0 {
			p.Check.Violate("live brokers are not fenced", "node %d, with %s", p.healthy[i], p.condition)
		}
		(*kafka.Cluster)(p.client.Cluster).Prefer(p.Machine(p.healthy[0]).Index)
		return done()
	})
}

func (p *latencyProbe) fenced(n metadata.NodeID) bool {
	b, ok := p.Check.Newest().Broker(n)
	return !ok || b.Fenced
}

// operate produces, fetches, lists offsets, and commits and fetches a group's offset.
func (p *latencyProbe) operate() {
	if p.client.Write(); p.commits {
		p.client.Commit()
	}
}

// measure repeats the operations for at least a duration.
func (p *latencyProbe) measure(d time.Duration) {
	consumer := p.connect()
	for end := p.Kernel.Now().Add(d); p.Kernel.Now() < end && !p.Ended(); {
		p.operate()
		p.client.WakeConsumer(consumer)
	}
}
