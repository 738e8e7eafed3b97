package controller

import (
	"github.com/pawlbroker/pawl/broker/internal/control/balance"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// describePlan builds the response to a rebalance request: the planned replica moves that are
// unfinished, in order of topic name, and each broker's load before and after them.
func describePlan(m metadata.Image, usage balance.Usage) wire.BalancePlan {
	plan := wire.BalancePlan{Moves: []wire.BalanceMove{}, Nodes: []wire.BalanceNode{}}
	before, after := loads{}, loads{}
	for t := range m.Topics() {
		for p := range m.Partitions(t.ID) {
			// from is the replica list before any reassignment in progress, and to the list once that and
			// any planned move are done. size is that of the largest replica.
			from, to, size := originalReplicas(p), plannedReplicas(m, p), usage.Bytes(t.Name, p.Index, p.Replicas...)
			leader := p.Leader
			before.add(from, leader, size)
			if move, ok := m.PlannedMove(p.Topic, p.Index); ok {
				added := without(to, from)
				described := wire.BalanceMove{
					Topic: t.Name, Partition: p.Index, From: nodes(from), To: nodes(to), Copies: len(added),
					Started: started(p, move), Blocked: balance.Blocker(m, p, to),
				}
				// Each new replica that is not in sync yet must still copy the bytes that it lacks.
				for _, n := range without(added, p.ISR) {
					described.BytesLeft += max(0, size-usage.Bytes(t.Name, p.Index, n))
				}
				// A move ends with the election of its first replica.
				plan.Moves, leader = append(plan.Moves, described), to[0]
			}
			after.add(to, leader, size)
		}
	}
	for b := range m.Brokers() {
		if !m.DedicatedController(b.Node) {
			plan.Nodes = append(plan.Nodes, wire.BalanceNode{Node: int32(b.Node), Before: before[b.Node], After: after[b.Node]})
		}
	}
	return plan
}

// loads sums the replicas, leaders and bytes of each broker.
type loads map[metadata.NodeID]wire.BalanceLoad

func (l loads) add(replicas []metadata.NodeID, leader metadata.NodeID, size int64) {
	for _, n := range replicas {
		was := l[n]
		l[n] = wire.BalanceLoad{Replicas: was.Replicas + 1, Leaders: was.Leaders + boolToInt(n == leader), Bytes: was.Bytes + size}
	}
}
