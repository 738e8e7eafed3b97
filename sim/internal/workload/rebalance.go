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
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
)

const checkBalanced = "a rebalance evens out the replicas"

var throttleRates = [...]string{"leader.replication.throttled.rate", "follower.replication.throttled.rate", "pawl.rebalance.rate"}

// rebalancer is an operator who rebalances, drains, changes the replication factor, cancels and throttles,
// without waiting for earlier moves. A plan is the list of replica moves that the controller computes for
// such a request.
type rebalancer struct {
	s     *Set
	conns *kafka.Cluster
	turns *schedule.Turns
	// drained is the only node that is ever drained, which cordons it: it gets no new replicas. Topics can
	// still be created on the others.
	drained metadata.NodeID

	busy, retired bool // a request is in flight; Retire was called
}

// rebalance is the workload that runs a rebalancer.
func rebalance(s *Set) hooks {
	if s.Config.Operators == 0 || s.Config.Scaling.PlanMillis == 0 || len(s.Machines) == 1 {
		return hooks{}
	}
	r := &rebalancer{s: s, drained: s.Machines[s.Kernel.Stream("drained node").IntN(len(s.Machines))].NodeID()}
	pace := cluster.Setting("pawl.rebalance.percent.per.second", 50) // runs are short
	s.Observers = append(s.Observers, slicedPlanner{})
	return hooks{settings: []metadata.Config{pace}, start: r.start, repair: r.reset, verify: r.verify}
}

// slicedPlanner makes every other node spread even a small plan over several events.
type slicedPlanner struct{ cluster.NopObserver }

func (slicedPlanner) Starting(m *cluster.Machine, cfg *broker.Config) {
	if m.Index%2 == 0 {
		cfg.PlanSliceSteps = 32
	}
}

func (r *rebalancer) start() {
	_, r.conns = r.s.newClient()
	r.turns, r.s.background = r.s.schedule.Of("rebalancer"), append(r.s.background, r)
	r.turns.Schedule(0, r, 0)
}

// Retire implements backgroundClient.
func (r *rebalancer) Retire() {
	r.retired = true
	r.reset()
}

// Idle implements backgroundClient. No request may be in flight. Unless progress is no longer required, every
// plan must also be complete and the temporary settings removed.
func (r *rebalancer) Idle() bool {
	return !r.busy && (r.s.Check.Newest().PlannedMoveCount() == 0 && !r.configured() || r.s.LivenessWaived())
}

// Happen implements kernel.Handler. It is one turn: it sends a random request, and schedules the next turn
// after the response.
func (r *rebalancer) Happen(kernel.What, uint64) {
	if r.retired {
		return
	}
	rng := r.turns.Begin()
	pause := kernel.Between(rng, 0, cluster.Millis(r.s.Config.Scaling.PlanMillis))
	what, req := r.draw(rng)
	r.turns.Describe(what)
	r.busy = true
	r.conns.Ask(req, func(resp kmsg.Response, err error) {
		if err == nil && len(kafka.Errors(resp)) == 0 {
			r.s.Count("rebalancer: " + what)
		}
		r.busy = false
		r.turns.Schedule(pause, r, 0)
	})
}

// draw returns a random request and its description. The default is a plain rebalance, which also replaces a
// case that does not apply.
func (r *rebalancer) draw(rng *rand.Rand) (what string, req kmsg.Request) {
	plan := wire.BalanceRequest{Action: wire.BalanceEven}
	switch dice := rng.IntN(10); {
	case dice < 2:
		plan = wire.BalanceRequest{Action: wire.BalanceDrain, Nodes: []metadata.NodeID{r.drained}, FewerRacks: dice == 0}
	case dice == 2:
		plan = wire.BalanceRequest{Action: wire.BalanceReplicas, Topic: cluster.MainTopic, Factor: int16(r.s.Config.Replication + rng.Int64N(2))}
	case dice == 3:
		plan.Action = wire.BalanceCancel
	case dice == 4:
		return "reset", r.resetRequest()
	// Set one of the rates to between 500 and 64,000 bytes per second, but only while faults are on.
	case dice < 7 && r.s.FaultsActive:
		return "throttle", alterConfigs(
			configChanges(kmsg.ConfigResourceTypeTopic, cluster.MainTopic, "leader.replication.throttled.replicas=*", "follower.replication.throttled.replicas=*"),
			configChanges(kmsg.ConfigResourceTypeBroker, "", fmt.Sprint(throttleRates[rng.IntN(len(throttleRates))], "=", 500<<rng.IntN(8))))
	case dice == 7 && r.s.Config.Scaling.Continuous > 0:
		return "continuous", alterConfigs(configChanges(kmsg.ConfigResourceTypeBroker, "", "pawl.rebalance.continuous=true", "pawl.rebalance.interval.ms=500",
			fmt.Sprint("pawl.rebalance.dead.node.timeout.ms=", rng.IntN(2000)), fmt.Sprint("pawl.rebalance.concurrent.copies=", 1+rng.IntN(4))))
	}
	return string(plan.Action), planRequest(plan)
}

// temporaryConfigs lists the cluster-wide settings that reset removes.
func temporaryConfigs() []string {
	return slices.Concat(throttleRates[:], []string{"pawl.rebalance.continuous"})
}

// configured reports whether a cordon, a throttle or continuous mode is in force.
func (r *rebalancer) configured() bool {
	m := r.s.Check.Newest()
	return m.Cordoned(r.drained) || slices.ContainsFunc(m.BrokerConfigs(metadata.EveryBroker), func(c metadata.Config) bool {
		return slices.Contains(temporaryConfigs(), c.Name)
	})
}

// reset removes any cordon, throttle and continuous mode, because the time limits of the liveness checks
// do not allow for them.
func (r *rebalancer) reset() {
	if r.configured() {
		r.s.Probe.Ask(r.resetRequest(), func(kmsg.Response, error) {})
	}
}

func (r *rebalancer) resetRequest() kmsg.Request {
	return alterConfigs(configChanges(kmsg.ConfigResourceTypeBroker, "", temporaryConfigs()...),
		configChanges(kmsg.ConfigResourceTypeBroker, fmt.Sprint(r.drained), metadata.CordonConfig))
}

// verify rebalances the healed cluster. The replica counts of nodes in one rack must then differ by at
// most one.
func (r *rebalancer) verify() {
	s := r.s
	if s.Check.Newest().FeatureLevel() < metadata.LevelAvailability || s.request(nil, r.resetRequest()) == nil {
		return
	}
	problem := s.Poll(cluster.HealLimit, func() string {
		if m := s.Check.Newest(); m.PlannedMoveCount()+m.ReassigningCount() > 0 {
			return "moves do not complete"
		}
		uneven := unevenRack(s.Check.Newest())
		if uneven != "" {
			s.request(nil, planRequest(wire.BalanceRequest{Action: wire.BalanceEven}))
		}
		return uneven
	})
	if problem != "" {
		s.Check.Violate(checkBalanced, "%s", problem)
	}
	s.AwaitConvergence()
}

// unevenRack describes two nodes of one rack whose replica counts differ by more than one, or returns "".
func unevenRack(m metadata.Image) string {
	count := func(b *metadata.Broker) int { return len(slices.Collect(m.PartitionsOf(b.Node))) }
	for a := range m.Brokers() {
		for b := range m.Brokers() {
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
		key, value, set := strings.Cut(change, "=")
		c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete}
		if set {
			c.Op, c.Value = kmsg.IncrementalAlterConfigOpSet, &value
		}
		r.Configs = append(r.Configs, c)
	}
	return r
}
