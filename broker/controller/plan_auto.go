package controller

import (
	"errors"
	"slices"

	"github.com/pawlbroker/pawl/broker/internal/control/balance"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/assert"
)

// internalFactor is the replication factor that an internal topic should have on the
// brokers that can take replicas now.
func internalFactor(m metadata.Image, cfg metadata.BrokerConfig, topic string) int {
	nodes := 0
	for b := range m.Brokers() {
		nodes += boolToInt(b.Active() && m.AcceptsReplicas(b.Node))
	}
	return int(internalTopic(topic, cfg, nodes).replicas)
}

// InternalTopicsCanGrow reports whether AutoBalance would try to add replicas to an
// internal topic.
func (c *Controller) InternalTopicsCanGrow(m metadata.Image) bool {
	for _, name := range [...]string{metadata.ConsumerOffsets, metadata.TransactionState} {
		t, ok := m.Topic(name)
		if !ok {
			continue
		}
		factor := internalFactor(m, c.cfg.Broker, name)
		for p := range m.Partitions(t.ID) {
			if len(plannedReplicas(m, p)) < factor {
				return true
			}
		}
	}
	return false
}

// AutoBalance plans the replica moves that need no request. Internal topics always grow to their configured
// replication factor. If continuous is set, it also replaces the replicas on unregistered nodes and on the
// nodes in dead, which the caller considers permanently down, and evens out the load. Partitions for which
// this is impossible stay as they are.
func (c *Controller) AutoBalance(m metadata.Image, usage balance.Usage, continuous bool, dead []metadata.NodeID) Result {
	res, _ := c.TryAutoBalance(m, usage, continuous, dead, &PlanTask{})
	return res
}

// TryAutoBalance is like AutoBalance, but does only as much planning as task allows in one call. If done is
// false there is no result: the caller calls task.Continue until it returns true, and then TryAutoBalance
// again.
func (c *Controller) TryAutoBalance(m metadata.Image, usage balance.Usage, continuous bool, dead []metadata.NodeID, task *PlanTask) (res Result, done bool) {
	// pl is the planner's input. The two loops below edit it to state what the plan must achieve.
	pl := newPlanning(c.sequence(m), usage, task)
	for i := range pl.partitions {
		if p := &pl.partitions[i]; metadata.IsInternal(p.Topic) {
			p.Factor = max(p.Factor, internalFactor(m, c.cfg.Broker, p.Topic))
		}
	}
	// Even out the load only if no moves are under way and no node is temporarily down. Dead and
	// unregistered nodes do not count as down: they are marked as draining, so they lose their replicas.
	even := continuous && m.PlannedMoveCount()+m.ReassigningCount() == 0
	for i := range pl.nodes {
		n := &pl.nodes[i]
		if _, registered := m.Broker(n.ID); continuous && (!registered || slices.Contains(dead, n.ID)) {
			n.State = balance.Draining
		}
		even = even && n.State != balance.Down
	}
	// The last argument, elect, is false: no move is planned only to restore a preferred leader.
	err := pl.plan(balance.Options{Even: even, FewerRacks: true, BestEffort: true}, false)
	if errors.Is(err, errPlanPending) {
		return Result{}, false
	}
	assert.That(err == nil, "controller: best-effort plan failed")
	return pl.result(nil), true
}
