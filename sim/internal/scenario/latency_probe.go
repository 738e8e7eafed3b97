package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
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
	client    *liveness.Prober // sends the requests and checks the responses; nil before open
	rng       *rand.Rand
	condition string // the name of the condition, for messages
	// healthy lists the nodes that must not be fenced. The first serves metadata.
	healthy []metadata.NodeID
	// extraLatency is what the condition may add to the latency of an operation.
	extraLatency time.Duration
	// canCommit says that __consumer_offsets is available.
	canCommit bool
}

// connect returns new connections that do not time out before the bound.
func (p *latencyProbe) connect() *kafka.Cluster {
	conns := p.ConnectProbe(cluster.HealLimit)
	conns.SetDefaultNode(p.Machine(p.healthy[0]).Index)
	return conns
}

// open creates a partition on up to three of the nodes, led by the first. It writes and commits once without
// the latency bound, so that one-time setup is not measured, and then applies the bound to the client.
func (p *latencyProbe) open(nodes []metadata.NodeID) {
	p.Count("latency checked with " + p.condition)
	c := p.newProbe()
	c.Nodes = nodes
	c.Topic.Partitions = 1
	c.Topic.Replication = int16(min(len(nodes), 3))
	c.Topic.Configs["min.insync.replicas"] = "1"
	c.Cluster = p.connect()
	c.CreateTopic()
	c.Write()
	c.Commit()
	p.AwaitConvergence()

	p.client = c
	c.Wait = p.wait
	c.Violate = func(_, format string, args ...any) {
		p.Check.Violate("latency is bounded", "with %s, no success within %v: %s", p.condition, p.latencyBound(), fmt.Sprintf(format, args...))
	}
}

// close deletes the topic once the cluster has recovered. The latency bound does not apply to that.
func (p *latencyProbe) close() {
	p.MarkDisturbed(0) // tells the checkers that the nodes were disturbed until now
	p.AwaitConvergence()
	if c := p.client; !p.Failed() {
		c.Cluster = p.Probe
		c.Wait = p.RunUntil
		c.Violate = p.Check.Violate
		c.DeleteTopic()
	}
}

// latencyBound returns the latency bound, which allows for the messages and disk jobs of a replicated write. Without
// extraLatency it is below the 500 ms after which a follower would fetch again without a wake-up.
func (p *latencyProbe) latencyBound() time.Duration {
	limit := 30*time.Millisecond + time.Duration(10*p.Config.NetMicros+10*p.Config.DiskMicros)*time.Microsecond + p.extraLatency
	return limit
}

// wait is the client's Wait function. It lets the cluster idle for a random time, and then waits for
// done up to the latency bound, ignoring the limit that the client passes.
func (p *latencyProbe) wait(_ time.Duration, done func() bool) bool {
	p.sleep(kernel.Skewed(p.rng, 0, 600*time.Millisecond))
	return p.runCheckingFencing(p.latencyBound(), done)
}

// sleep lets time pass, while checking that no healthy node is fenced.
func (p *latencyProbe) sleep(d time.Duration) { p.runCheckingFencing(d, p.Ended) }

// runCheckingFencing is RunUntil with a check that no healthy node is fenced. It also keeps the client's metadata requests
// on a healthy node.
func (p *latencyProbe) runCheckingFencing(limit time.Duration, done func() bool) bool {
	return p.RunUntil(limit, func() bool {
		if i := slices.IndexFunc(p.healthy, p.IsFenced); i >= 0 {
			p.Check.Violate("live brokers are not fenced", "node %d, with %s", p.healthy[i], p.condition)
		}
		p.client.Cluster.SetDefaultNode(p.Machine(p.healthy[0]).Index)
		return done()
	})
}

// runOperations produces, fetches, lists offsets, and commits and fetches a group's offset.
func (p *latencyProbe) runOperations() {
	p.client.Write()
	if p.canCommit {
		p.client.Commit()
	}
}

// measure repeats the operations for at least a duration. Each round also checks that an append wakes a
// waiting fetch. The client reports an operation that exceeds the bound.
func (p *latencyProbe) measure(d time.Duration) {
	consumer := p.connect()
	for end := p.Kernel.Now().Add(d); p.Kernel.Now() < end && !p.Ended(); {
		p.runOperations()
		p.client.WakeConsumer(consumer)
	}
}
