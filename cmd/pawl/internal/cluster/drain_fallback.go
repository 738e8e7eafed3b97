package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/hidden"
)

// drainByReassignment drains a node of a cluster whose controller does not plan moves.
func drainByReassignment(ctx context.Context, a *cli.App, node int32, dryRun, noWait bool) error {
	var plan []reassignment
	err := a.WithClient(ctx, "", func(ctx context.Context, client *kgo.Client) error {
		s, err := fetchState(ctx, client)
		if err != nil {
			return err
		}
		if isHidden, err := hidden.Topics(ctx, client); err != nil || isHidden {
			return cmp.Or(err, errors.New("this cluster lists only the replicas that you may see, so a drain needs Describe on every topic"))
		}
		plan, err = s.planDrain(node)
		return err
	})
	switch {
	case err != nil:
		return err
	// Only print the plan. The result counts as done if there is nothing to move.
	case len(plan) == 0 || dryRun:
		result := reassignResult{Moves: append([]reassignment{}, plan...), Done: len(plan) == 0}
		return a.Print(result, func(w io.Writer) {
			if len(plan) == 0 {
				fmt.Fprintf(w, "node %d has no replicas\n", node)
				return
			}
			cli.Row(w, "PARTITION", "FROM", "TO")
			for _, m := range plan {
				cli.Row(w, partitionName(m.Topic, m.Partition), formatIDs(m.From), formatIDs(m.To))
			}
		})
	}
	return runReassignments(ctx, a, plan, noWait)
}

// planDrain returns the reassignments that move every replica off a node.
func (s *clusterState) planDrain(node int32) (plan []reassignment, err error) {
	if _, ok := s.findBroker(node); !ok {
		return nil, fmt.Errorf("node %d: no such node: see pawl cluster nodes", node)
	}
	replicaCount := map[int32]int{} // how many replicas each node has, planned ones included
	for i := range s.partitions {
		for _, r := range s.partitions[i].Replicas {
			replicaCount[r]++
		}
	}
	var stuck []string // partitions for which no other node is available
	for i := range s.partitions {
		p := &s.partitions[i]
		if !slices.Contains(p.Replicas, node) {
			continue
		}
		// Start from the target of an ongoing reassignment. If that removes the node, repeat it, so as to wait for it.
		removing := s.reassignments[p.Topic][p.Partition].RemovingReplicas
		to := slices.DeleteFunc(slices.Clone(p.Replicas), func(n int32) bool { return slices.Contains(removing, n) })
		index := slices.Index(to, node)
		if index < 0 {
			plan = append(plan, reassignment{p.Topic, p.Partition, p.Replicas, to})
			continue
		}
		target, ok := s.replacementFor(p.Replicas, node, replicaCount)
		if !ok {
			stuck = append(stuck, partitionName(p.Topic, p.Partition))
			continue
		}
		replicaCount[node]--
		replicaCount[target]++
		to[index] = target
		plan = append(plan, reassignment{p.Topic, p.Partition, p.Replicas, to})
	}
	if len(stuck) > 0 {
		return nil, fmt.Errorf("node %d cannot be drained: no other node can take %s%s: add a node, or lower the replication factor",
			node, stuck[0], andMore(len(stuck)-1))
	}
	return plan, nil
}

func andMore(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" and %d more", n)
}

// replacementFor chooses the node that takes over the replica on from. It is unfenced and has no replica
// of the partition. A rack that the partition does not use is preferred, and then the node with the fewest
// replicas according to replicaCount.
func (s *clusterState) replacementFor(replicas []int32, from int32, replicaCount map[int32]int) (int32, bool) {
	usedRacks := map[string]bool{}
	for _, r := range replicas {
		if b, ok := s.findBroker(r); ok && r != from && b.rack != "" {
			usedRacks[b.rack] = true
		}
	}
	var candidates []broker
	for _, b := range s.brokers {
		if !b.fenced && !slices.Contains(replicas, b.id) {
			candidates = append(candidates, b)
		}
	}
	if len(candidates) == 0 {
		return -1, false
	}
	rackPenalty := func(b broker) int {
		if usedRacks[b.rack] {
			return 1
		}
		return 0
	}
	best := slices.MinFunc(candidates, func(x, y broker) int {
		return cmp.Or(
			cmp.Compare(rackPenalty(x), rackPenalty(y)),
			cmp.Compare(replicaCount[x.id], replicaCount[y.id]),
			cmp.Compare(x.id, y.id),
		)
	})
	return best.id, true
}
