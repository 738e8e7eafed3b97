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

// latencyProbe bounds the time of each operation, retries included, while one condition such as a slow disk
// lasts. It is the only client of the cluster, so no later request can hide a broker's failure to wake a
// waiting one.
type latencyProbe struct {
	*env
	client    *liveness.Customer // sends the requests and checks the responses; nil before open
	rng       *rand.Rand
	condition string // the name of the condition, for messages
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

// open creates a partition on up to three of the nodes, led by the first. It writes and commits once without
// the latency bound, so that one-time setup is not measured, and then applies the bound to the client.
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

// close deletes the topic once the cluster has recovered. The latency bound does not apply to that.
func (p *latencyProbe) close() {
	p.Disturb(0) // tells the checkers that the nodes were disturbed until now
	p.AwaitConvergence()
	if c := p.client; !p.Failed() {
		c.Cluster, c.Wait, c.Violate = (*client.Cluster)(p.Probe), p.RunUntil, p.Check.Violate
		c.Close()
	}
}

// limit returns the latency bound, which allows for the messages and disk jobs of a replicated write. Without
// extra it is below the 500 ms after which a follower would fetch again without a wake-up.
func (p *latencyProbe) limit() time.Duration {
	limit := 30*time.Millisecond + time.Duration(10*p.Config.NetMicros+10*p.Config.DiskMicros)*time.Microsecond + p.extra
	// With a short or no lease, a read at an old feature level waits until its leader is confirmed.
	if p.Config.Timing.LeaseMillis != 0 && p.Check.Newest().FeatureLevel() < metadata.LevelAvailability {
		limit += heartbeatInterval // only the next heartbeat can do that
	}
	return limit
}

// wait is the client's Wait function. It lets the cluster idle for a random time, and then waits for
// done up to the latency bound, ignoring the limit that the client passes.
func (p *latencyProbe) wait(_ time.Duration, done func() bool) bool {
	p.watch(kernel.Skewed(p.rng, 0, 600*time.Millisecond), p.Ended)
	return p.watch(p.limit(), done)
}

// watch is RunUntil with a check that no healthy node is fenced. It also keeps the client's metadata requests
// on a healthy node. With p.Ended as the condition, it just lets the time pass.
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

// measure repeats the operations for at least a duration. Each round also checks that an append wakes a
// waiting fetch. The client reports an operation that exceeds the bound.
func (p *latencyProbe) measure(d time.Duration) {
	consumer := p.connect()
	for end := p.Kernel.Now().Add(d); p.Kernel.Now() < end && !p.Ended(); {
		p.operate()
		p.client.WakeConsumer(consumer)
	}
}
