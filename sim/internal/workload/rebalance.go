package workload

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/client/sequential"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
)

const checkBalanced = "a rebalance evens out the replicas"

var throttleRates = [...]string{"leader.replication.throttled.rate", "follower.replication.throttled.rate", "pawl.rebalance.rate"}

// rebalancer is an operator who rebalances, drains, changes the replication factor, cancels and throttles,
// without waiting for earlier moves. A plan is the list of replica moves that the controller computes for
// such a request.
type rebalancer struct {
	set    *Set
	client *sequential.Client
	// drainedNode is the only node that is ever drained, which cordons it: it gets no new replicas. Topics can
	// still be created on the others.
	drainedNode metadata.NodeID
}

// rebalance is the workload that runs a rebalancer.
func rebalance(s *Set) hooks {
	if s.Config.Operators == 0 || s.Config.Scaling.PlanMillis == 0 || len(s.Machines) == 1 {
		return hooks{}
	}
	r := &rebalancer{set: s, drainedNode: s.drainedNode()}
	pace := cluster.Setting("pawl.rebalance.percent.per.second", 50) // runs are short
	s.Observers = append(s.Observers, slicedPlanner{})
	return hooks{settings: []metadata.Config{pace}, start: r.start, repair: r.removeTemporaryConfigs, verify: r.verify}
}

func (s *Set) drainedNode() metadata.NodeID {
	return s.Machines[s.Kernel.Stream("drained node").IntN(len(s.Machines))].NodeID()
}

// slicedPlanner makes every other node spread even a small plan over several events.
type slicedPlanner struct{ cluster.NopObserver }

func (slicedPlanner) Starting(m *cluster.Machine, cfg *broker.Config) {
	if m.Index%2 == 0 {
		cfg.PlanSliceSteps = 32
	}
}

func (r *rebalancer) start() {
	_, conns := r.set.newClient()
	r.client = r.set.newSequential("rebalancer", conns)
	r.set.background = append(r.set.background, r)
	r.client.ScheduleTurn(0)
	r.client.TakeTurns(r.takeTurn)
}

// Retire implements backgroundClient.
func (r *rebalancer) Retire() {
	r.client.Retire()
	r.removeTemporaryConfigs()
}

// Idle implements backgroundClient. No request may be in flight. Unless progress is no longer required, every
// plan must also be complete and the temporary settings removed.
func (r *rebalancer) Idle() bool {
	if !r.client.Idle() {
		return false
	}
	finished := r.set.Check.Newest().PlannedMoveCount() == 0 && !r.hasTemporaryConfigs()
	return finished || r.set.LivenessWaived()
}

// takeTurn sends a random request.
func (r *rebalancer) takeTurn() {
	rng := r.client.Rand
	pause := kernel.Between(rng, 0, cluster.Millis(r.set.Config.Scaling.PlanMillis))
	description, req := r.drawRequest(rng)
	if r.client.Attempt(description, req) {
		r.set.Count("rebalancer: " + description)
	}
	r.client.ScheduleTurn(pause)
}

// drawRequest returns a random request and its description. The default is a plain rebalance, which also replaces a
// case that does not apply.
func (r *rebalancer) drawRequest(rng *rand.Rand) (description string, req kmsg.Request) {
	plan := wire.BalanceRequest{Action: wire.BalanceEven}
	choice := rng.IntN(10)
	switch {
	case choice < 2, (choice == 2 || choice == 9) && r.set.Config.Shrinks(): // a higher factor would block the drains
		plan = wire.BalanceRequest{Action: wire.BalanceDrain, Nodes: []metadata.NodeID{r.drainedNode}, FewerRacks: choice == 0}
	case choice == 2:
		plan = wire.BalanceRequest{Action: wire.BalanceReplicas, Topic: cluster.MainTopic, Factor: int16(r.set.Config.Replication + rng.Int64N(2))}
	case choice == 3:
		plan.Action = wire.BalanceCancel
	case choice == 4:
		return "reset", r.resetRequest()
	// Set one of the rates to between 500 and 64,000 bytes per second, but only while faults are on.
	case choice < 7 && r.set.FaultsActive:
		rateSetting := throttleRates[rng.IntN(len(throttleRates))]
		bytesPerSecond := 500 << rng.IntN(8)
		return "throttle", alterConfigs(
			configChanges(kmsg.ConfigResourceTypeTopic, cluster.MainTopic,
				"leader.replication.throttled.replicas=*", "follower.replication.throttled.replicas=*"),
			configChanges(kmsg.ConfigResourceTypeBroker, "", fmt.Sprint(rateSetting, "=", bytesPerSecond)))
	case choice == 7 && r.set.Config.Scaling.Continuous > 0:
		deadNodeMillis := rng.IntN(2000)
		copies := 1 + rng.IntN(4)
		return "continuous", alterConfigs(configChanges(kmsg.ConfigResourceTypeBroker, "",
			"pawl.rebalance.continuous=true",
			"pawl.rebalance.interval.ms=500",
			fmt.Sprint("pawl.rebalance.dead.node.timeout.ms=", deadNodeMillis),
			fmt.Sprint("pawl.rebalance.concurrent.copies=", copies)))
	case choice == 8 && r.set.Config.Resizes():
		return "follow the size", followSizeRequest()
	}
	return string(plan.Action), planRequest(plan)
}

// temporaryConfigs lists the cluster-wide settings that the rebalancer sets and later removes.
func temporaryConfigs() []string {
	return slices.Concat(throttleRates[:], []string{"pawl.rebalance.continuous"})
}

// hasTemporaryConfigs reports whether a cordon, a throttle or continuous mode is in force.
func (r *rebalancer) hasTemporaryConfigs() bool {
	image := r.set.Check.Newest()
	return image.Cordoned(r.drainedNode) || slices.ContainsFunc(image.BrokerConfigs(metadata.EveryBroker), func(c metadata.Config) bool {
		return slices.Contains(temporaryConfigs(), c.Name)
	})
}

// removeTemporaryConfigs removes any cordon, throttle and continuous mode, because the time limits of the liveness checks
// do not allow for them.
func (r *rebalancer) removeTemporaryConfigs() {
	if r.hasTemporaryConfigs() {
		r.set.Probe.Send(r.resetRequest(), func(kmsg.Response, error) {})
	}
}

func (r *rebalancer) resetRequest() kmsg.Request {
	return alterConfigs(configChanges(kmsg.ConfigResourceTypeBroker, "", temporaryConfigs()...),
		configChanges(kmsg.ConfigResourceTypeBroker, fmt.Sprint(r.drainedNode), metadata.CordonConfig))
}

// verify rebalances the healed cluster. The replica counts of nodes in one rack must then differ by at
// most one.
func (r *rebalancer) verify() {
	s := r.set
	if !s.command(r.resetRequest()) {
		return
	}
	s.await(checkBalanced, cluster.HealLimit, func() string {
		if image := s.Check.Newest(); image.PlannedMoveCount()+image.ReassigningCount() > 0 {
			return "moves do not complete"
		}
		uneven := describeUnevenRack(s.Check.Newest())
		if uneven != "" {
			s.command(planRequest(wire.BalanceRequest{Action: wire.BalanceEven}))
		}
		return uneven
	})
	s.AwaitConvergence()
}

// describeUnevenRack describes two nodes of one rack whose replica counts differ by more than one, or returns "".
func describeUnevenRack(image metadata.Image) string {
	count := func(b *metadata.Broker) int { return len(slices.Collect(image.PartitionsOf(b.Node))) }
	for a := range image.Brokers() {
		for b := range image.Brokers() {
			if a.Rack == b.Rack && count(a) > count(b)+1 {
				return fmt.Sprintf("node %d has %d replicas and node %d has %d", a.Node, count(a), b.Node, count(b))
			}
		}
	}
	return ""
}

func planRequest(r wire.BalanceRequest) kmsg.Request {
	req := r.Request()
	req.TimeoutMillis = 5000
	return req
}

func alterConfigs(resources ...kmsg.IncrementalAlterConfigsRequestResource) kmsg.Request {
	return &kmsg.IncrementalAlterConfigsRequest{Resources: resources}
}

// configChanges sets each key=value and deletes each plain key.
func configChanges(kind kmsg.ConfigResourceType, name string, changes ...string) kmsg.IncrementalAlterConfigsRequestResource {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for _, change := range changes {
		key, value, hasValue := strings.Cut(change, "=")
		c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete}
		if hasValue {
			c.Op, c.Value = kmsg.IncrementalAlterConfigOpSet, &value
		}
		r.Configs = append(r.Configs, c)
	}
	return r
}
