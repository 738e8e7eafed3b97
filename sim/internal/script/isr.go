package script

import (
	"cmp"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// changeMinISR changes min.insync.replicas at each level while followers come and go.
func changeMinISR(e *env) {
	e.config.MinISR = pick[int64](e.rng, 1, 2, 3)
	e.boot(3, 1)
	e.create(topic, 1, 1, 2, 3)
	overrides := map[resource]int{}
	for step := range 16 {
		switch follower := pick[node](e.rng, 2, 3); {
		case step%6 > 0:
			r, value := pick(e.rng, topic, allBrokers, allBrokers), pick(e.rng, "", "", "1", "2", "3", "4")
			e.configure(r, "min.insync.replicas", value)
			overrides[r], _ = strconv.Atoi(value) // 0 once it is deleted
		case e.Machine(follower).HeldDown:
			e.start(follower)
		default:
			e.stop(follower)
		}
		e.settle()
		if len(e.partition().ISR) >= min(cmp.Or(overrides[topic], overrides[allBrokers], int(e.config.MinISR)), 3) {
			e.await("earlier records commit", func() bool { return e.replica(1).HighWatermark == e.replica(1).LogEnd })
			e.produce(acksAll, message{})
			e.fetchNear(pick[node](e.rng, 1, 2, 3))
			continue
		}
		before := e.replica(1)
		e.produce(acksAll, message{}, kerr.NotEnoughReplicas)
		e.requireEqual("the offset after a rejected batch", e.produce(1, message{}).BaseOffset, int64(before.LogEnd))
		e.never(commitTime, "a record commits below the minimum", func() bool { return e.replica(1).HighWatermark > before.HighWatermark })
	}
}

// fetchNear opens a fetch session on node 1, the leader, from the rack of a replica. Every response must redirect to
// that replica if it is a follower in the ISR, and otherwise have records (KIP-392).
func (e *env) fetchNear(replica node) {
	req := kafka.FetchRequest(firstPartition, 0, 1)
	req.Version, req.Rack = 12, kafka.Rack(e.Machine(replica).Index)
	redirects := replica != 1 && e.inSync(replica)
	for req.SessionEpoch = range 2 {
		resp := e.request(1, req).(*kmsg.FetchResponse)
		e.require(len(resp.Topics) > 0, "a fetch has neither records nor a read replica")
		got := resp.Topics[0].Partitions[0]
		e.requireEqual("a fetch is redirected", node(got.PreferredReadReplica) == replica, redirects)
		e.requireEqual("a fetch has records", len(got.RecordBatches) > 0, !redirects)
		req.SessionID, req.Topics = resp.SessionID, nil
	}
}

// bootWithShortLag creates a partition on nodes 2 and 3, apart from the controller. A silent follower leaves the ISR
// long before it is fenced.
func bootWithShortLag(e *env) {
	e.config.LagMillis, e.config.Timing.MinSessionMillis = 250, e.config.SessionMillis
	e.boot(3, 1, cluster.Setting("replica.fetch.wait.max.ms", e.config.LagMillis))
	e.create(topic, 1, 2, 3)
	e.produce(acksAll, message{})
}

// trailLeader appends so often that a distant follower, whose lag is small, is never at the log end.
func trailLeader(e *env) {
	bootWithShortLag(e)
	e.RunFor(leaseGrace)
	if e.oneIn(2) {
		unblock := e.block(2, 3)
		e.produce(acksAll, message{}) // commits once the follower has left the ISR
		unblock()
	}
	e.Net.AddLatency(e.Machine(2).Host(), e.Machine(3).Host(), kernel.Between(e.rng, 10*time.Millisecond, 25*time.Millisecond))
	e.Machine(3).CommitDelay = pick(e.rng, 0, 10*time.Millisecond)
	for range 70 {
		wasInSync := e.inSync(3)
		e.produce(1, message{})
		e.never(5*time.Millisecond, "the follower was removed", func() bool { return wasInSync && !e.inSync(3) })
	}
	e.require(e.inSync(3), "the follower has not joined")
}

// delayISRChange delays a leader's request to add a follower until that process has ended (KIP-841, KIP-903).
func delayISRChange(e *env) {
	bootWithShortLag(e)
	unblockFollower := e.block(2, 3)
	e.produce(acksAll, message{}) // commits once the follower has left the ISR
	unblockController := e.block(2, 1)
	unblockFollower()
	e.await("the leader asks to add the follower", func() bool { return e.Machine(2).Node.Table().Status()[0].Lags[0].MayLead })
	unblockFollower = e.block(2, 3)
	isFenced := func() bool { return e.IsFenced(3) }
	e.stop(3)
	e.await("the follower is fenced", isFenced)
	if e.oneIn(2) {
		e.start(3)
		e.await("the follower is unfenced", func() bool { return !isFenced() })
	}
	unblockController()
	e.never(300*time.Millisecond, "the follower has joined the ISR", func() bool { return e.inSync(3) })
	e.produce(acksAll, message{})
	unblockFollower()
	e.start(3)
	e.settle()
}

// leaseGrace is the longest time for which a former leader may serve reads.
const leaseGrace = 550 * time.Millisecond

// replaceLeader moves the leadership away from a node that cannot learn of it, by an election or a reassignment.
func replaceLeader(e *env) {
	const confirmTimeout = 100 * time.Millisecond
	e.config.Timing.ConfirmMillis = confirmTimeout.Milliseconds()
	driftPPM := int64(-100_000)
	if e.oneIn(3) { // without leases, clocks have no bound
		e.config.Timing.LeaseMillis, driftPPM = -1, -500_000
	}
	bootWithShortLag(e)
	e.Machine(2).SetDrift(driftPPM)
	e.block(2, 1, 3)
	// A reassignment that removes the leader elects its successor at a tick of the controller's timer, unless a
	// request does so between two ticks.
	replicas := pick(e.rng, []node{3}, []node{3, 2})
	e.request(1, reassignment(replicas...))
	if len(replicas) > 1 || e.oneIn(2) {
		e.request(1, election(kafka.Preferred))
	}
	e.await("the follower leads", func() bool { return e.replica(3).Leads })
	e.produce(1, message{})
	stayed := e.await("the former leader leaves the ISR", func() bool { return !e.inSync(2) })
	// The client's view comes first, so that it is checked even if the script's own check is off.
	e.under("a former leader rejects reads", func() {
		deadline := e.Kernel.Now().Add(2*confirmTimeout + commitTime)
		e.request(2, kafka.ListOffsetsRequest(history.Partition{Topic: topic}, kafka.LatestTimestamp, -1), kerr.NotLeaderForPartition)
		e.require(e.Kernel.Now() <= deadline, "it rejected a read after more than pawl.read.confirm.timeout.ms")
	})
	e.require(stayed >= leaseGrace-commitTime, "it left after %v", stayed)
}
