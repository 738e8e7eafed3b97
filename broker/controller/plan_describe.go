package controller

import (
	"github.com/pawlbroker/pawl/broker/internal/control/balance"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// describePlan builds the response to a rebalance request: the planned replica moves that are
// unfinished, in order of topic name, and each broker's load before and after them.
func describePlan(image metadata.Image, usage balance.Usage) wire.BalancePlan {
	plan := wire.BalancePlan{Moves: []wire.BalanceMove{}, Nodes: []wire.BalanceNode{}}
	before, after := brokerLoads{}, brokerLoads{}
	for t := range image.AllTopics() {
		for p := range image.Partitions(t.ID) {
			from := originalReplicas(p)
			to := plannedReplicas(image, p)
			size := usage.MaxReplicaBytes(t.Name, p.Index, p.Replicas...) // of the largest replica
			leader := p.Leader
			before.add(from, leader, size)
			if move, ok := image.PlannedMove(p.Topic, p.Index); ok {
				added := without(to, from)
				described := wire.BalanceMove{
					Topic: t.Name, Partition: p.Index, From: toInt32s(from), To: toInt32s(to), Copies: len(added),
					Started: moveStarted(p, move), Blocked: balance.BlockedReason(image, p, to),
				}
				// Each new replica that is not in sync yet must still copy the bytes that it lacks.
				for _, n := range without(added, p.ISR) {
					described.BytesLeft += max(0, size-usage.MaxReplicaBytes(t.Name, p.Index, n))
				}
				plan.Moves = append(plan.Moves, described)
				leader = to[0] // a move ends with the election of its first replica
			}
			after.add(to, leader, size)
		}
	}
	for b := range image.Brokers() {
		if !image.DedicatedController(b.Node) {
			plan.Nodes = append(plan.Nodes, wire.BalanceNode{Node: int32(b.Node), Before: before[b.Node], After: after[b.Node]})
		}
	}
	return plan
}

// brokerLoads sums the replicas, leaders and bytes of each broker.
type brokerLoads map[metadata.NodeID]wire.BalanceLoad

func (l brokerLoads) add(replicas []metadata.NodeID, leader metadata.NodeID, size int64) {
	for _, n := range replicas {
		load := l[n]
		load.Replicas++
		if n == leader {
			load.Leaders++
		}
		load.Bytes += size
		l[n] = load
	}
}
