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

// AutoBalance plans the moves that need no request. Internal topics grow to their
// configured factor. In continuous mode the replicas of dead and unregistered nodes are
// replaced, and the cluster is evened out unless moves are under way or a node is
// briefly down. Partitions for which this is impossible stay as they are.
func (c *Controller) AutoBalance(m metadata.Image, usage balance.Usage, continuous bool, dead []metadata.NodeID) Result {
	res, _ := c.TryAutoBalance(m, usage, continuous, dead, &PlanTask{})
	return res
}

// TryAutoBalance is like AutoBalance, but does only as much planning as task allows in one call. If done
// is false there is no result, and the caller continues the task and calls TryAutoBalance again.
func (c *Controller) TryAutoBalance(m metadata.Image, usage balance.Usage, continuous bool, dead []metadata.NodeID, task *PlanTask) (res Result, done bool) {
	pl := newPlanning(c.sequence(m), usage, task)
	for i := range pl.partitions {
		if p := &pl.partitions[i]; metadata.IsInternal(p.Topic) {
			p.Factor = max(p.Factor, internalFactor(m, c.cfg.Broker, p.Topic))
		}
	}
	even := continuous && m.PlannedMoveCount()+m.ReassigningCount() == 0
	for i := range pl.nodes {
		n := &pl.nodes[i]
		if _, registered := m.Broker(n.ID); continuous && (!registered || slices.Contains(dead, n.ID)) {
			n.State = balance.Draining
		}
		even = even && n.State != balance.Down
	}
	err := pl.plan(balance.Options{Even: even, FewerRacks: true, BestEffort: true}, false)
	if errors.Is(err, errPlanPending) {
		return Result{}, false
	}
	assert.That(err == nil, "controller: best-effort plan failed")
	return pl.result(nil), true
}
