package scenario

// This file checks latency and failover time under one lasting condition, such as slow links or a hung
// disk. Each condition is a function that drives a latencyProbe, the measuring client, through these steps:
//   - p.open creates a partition on the given nodes, led by the first.
//   - The function applies the condition, and sets p.extraLatency to the latency that this may add.
//   - p.measure produces, fetches and commits offsets for a time, and reports any operation that is too
//     slow.
//   - The function undoes the condition.
//
// During every wait, the nodes in p.healthy must not be fenced.

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// The default timeouts, as documented. They are repeated so that a change is noticed.
const (
	heartbeatInterval = 100 * time.Millisecond  // between a broker's heartbeats
	silenceTimeout    = 1200 * time.Millisecond // until a silent broker is fenced
	stallTimeout      = 2400 * time.Millisecond // until a broker treats its disk as hung
	confirmTimeout    = 3 * time.Second         // pawl.read.confirm.timeout.ms
	electionTimeout   = 2 * time.Second         // the longest that a voter draws
)

// conditions is indexed by swarm.Search.Condition minus one. If the cluster is not meant to tolerate a
// condition, its function returns without calling latencyProbe.open, and sparse traffic is checked
// instead.
var conditions = []struct {
	name string
	run  func(*latencyProbe)
}{
	{"sparse traffic", sparseTraffic},
	{"600 ms round trips", slowLinks},
	{"300 ms syncs", slowSyncs},
	{"a paused node", pausedNode},
	{"an unplugged node", unpluggedNode},
	{"a hung disk", hungDisk},
	{"a leader cut off from the controller", deposedLeader},
	{"no controller quorum", lostQuorum},
}

// boundedLatency checks that operations are timely while one condition lasts. It runs before the run's workloads and
// random faults begin, because those faults would make the brokers lengthen their adaptive timeouts.
func boundedLatency(e *env) {
	if e.Config.Search.Condition == 0 {
		return
	}
	e.AwaitConvergence()
	if e.Failed() {
		return
	}
	condition := conditions[e.Config.Search.Condition-1]
	p := &latencyProbe{env: e, rng: e.Kernel.Stream("latency"), condition: condition.name, healthy: e.NodeIDs(), canCommit: true}
	// The first node leads the probe's partition, and is the one that fails.
	p.rng.Shuffle(len(p.healthy), func(i, j int) { p.healthy[i], p.healthy[j] = p.healthy[j], p.healthy[i] })
	condition.run(p)
	// Only p.open sets p.client. If it is still nil, the condition does not apply to this cluster.
	if p.client == nil {
		p.condition = conditions[0].name
		sparseTraffic(p)
	}
	p.close()
}

func sparseTraffic(p *latencyProbe) {
	p.open(p.healthy)
	p.measure(2 * time.Second)
}

// slowLinks adds latency between all nodes. After removing it, it waits for the packets that are still
// delayed.
func slowLinks(p *latencyProbe) {
	const roundTrip = 600 * time.Millisecond
	addLatency := func(d time.Duration) {
		for _, from := range p.Machines {
			for _, to := range without(p.NodeIDs(), from.NodeID()) {
				p.Net.AddLatency(from.Host(), p.Machine(to).Host(), d)
			}
		}
	}
	p.open(p.healthy)
	addLatency(roundTrip / 2)
	p.extraLatency = 3 * roundTrip
	p.measure(5 * time.Second)
	addLatency(-roundTrip / 2)
	p.sleep(roundTrip)
}

func slowSyncs(p *latencyProbe) {
	const syncDelay = 300 * time.Millisecond
	p.open(p.healthy)
	p.SyncDelay = syncDelay
	p.extraLatency = 6 * syncDelay // leader and follower may each wait for a checkpoint
	p.measure(4 * time.Second)
	p.SyncDelay = 0
	p.sleep(syncDelay)
}

func pausedNode(p *latencyProbe) {
	failOver(p, p.healthy, silenceTimeout, func(m *cluster.Machine) func() {
		m.Pause(p.Kernel.Now().Add(time.Hour))
		return m.Heal
	})
}

func unpluggedNode(p *latencyProbe) {
	failOver(p, p.healthy, silenceTimeout, func(m *cluster.Machine) func() { return takeDown(p.env, m, unreachable) })
}

func hungDisk(p *latencyProbe) {
	failOver(p, p.healthy, stallTimeout+silenceTimeout, func(m *cluster.Machine) func() {
		m.DiskHungUntil = p.Kernel.Now().Add(time.Hour)
		return func() {
			m.Heal()
			m.Kill() // jobs that have begun stay hung
		}
	})
}

// deposedLeader has a leader lose its partition without learning of it, while it still
// reaches its clients and followers.
func deposedLeader(p *latencyProbe) {
	controller := p.Controller()
	failOver(p, without(p.healthy, controller.NodeID()), silenceTimeout, func(m *cluster.Machine) func() {
		bothWays := func(change func(from, to simnet.Host)) {
			change(m.Host(), controller.Host())
			change(controller.Host(), m.Host())
		}
		bothWays(p.Net.Block)
		// This function runs after the failover. It reads from the former leader before reconnecting it.
		return func() {
			p.extraLatency = confirmTimeout
			p.client.Violate = func(_, format string, args ...any) {
				p.Check.Violate("a former leader rejects reads", format, args...)
			}
			p.client.CheckFormerLeader(m.NodeID())
			bothWays(p.Net.Unblock)
		}
	})
}

// failOver creates the probe's partition on the replicas and injects a fault into its leader, the first of
// them. The leader must be fenced soon after the detection time, and latency must then return to normal.
// inject returns the function that ends the fault. failOver does nothing if the cluster cannot spare the
// node.
func failOver(p *latencyProbe, replicas []metadata.NodeID, detection time.Duration, inject func(*cluster.Machine) (endFault func())) {
	const slack = 500 * time.Millisecond
	if len(replicas) < 2 || !p.QuorumSurvives(replicas[0]) {
		return
	}
	p.open(replicas)
	p.measure(slack) // the controller needs a heartbeat history

	leader := p.Machine(replicas[0])
	limit := detection + slack + p.latencyBound()
	if leader == p.Controller() {
		limit += 3 * electionTimeout // votes may split
	}
	p.healthy = without(p.healthy, leader.NodeID())
	// Offset commits remain possible only if __consumer_offsets can spare a replica.
	p.canCommit = p.Config.Replication > p.Config.MinISR
	endFault := inject(leader)
	leader.DisturbedUntil = clock.Never // tells the checkers that the node may be unreachable
	p.client.BeginWrite()               // a produce request is in flight during the failover
	if !p.runCheckingFencing(limit, func() bool { return p.IsFenced(leader.NodeID()) }) {
		p.Check.Violate("failover is timely", "with %s, %s is not fenced after %v", p.condition, leader.Name, limit)
	}
	p.sleep(slack)

	// The first round of operations runs on new connections, and may take longer.
	p.client.Cluster = p.connect()
	p.extraLatency = slack
	p.runOperations()
	p.extraLatency = 0
	p.measure(time.Second)
	endFault()
	leader.DisturbedUntil = p.Kernel.Now()
}

// lostQuorum checks a partition on the nodes that remain without a majority of the voters.
func lostQuorum(p *latencyProbe) {
	voters := p.Controller().Voters()
	down := voters[:(len(voters)+1)/2]
	// Some node must remain.
	if len(down) == len(p.Machines) {
		return
	}
	p.healthy = slices.DeleteFunc(p.healthy, func(n metadata.NodeID) bool { return slices.Contains(down, n) })
	p.open(p.healthy)
	how := unreachable
	if len(voters) == 1 { // it would remain a quorum, and fence the others
		how = killed
	}
	for _, n := range down {
		restore := takeDown(p.env, p.Machine(n), how)
		defer restore()
	}
	p.canCommit = false
	p.measure(confirmTimeout + time.Second)
}
