package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/cli"
)

// drainByReassignment drains a node of a cluster whose controller does not plan moves.
func drainByReassignment(ctx context.Context, a *cli.App, n int32, dryRun, noWait bool) error {
	var plan []reassignment
	err := a.WithClient(ctx, "", func(ctx context.Context, client *kgo.Client) error {
		s, err := fetchState(ctx, client)
		if err != nil {
			return err
		}
		plan, err = s.planDrain(n)
		return err
	})
	switch {
	case err != nil:
		return err
	// Only print the plan. The result counts as done if there is nothing to move.
	case len(plan) == 0 || dryRun:
		return a.Print(reassignResult{append([]reassignment{}, plan...), len(plan) == 0}, func(w io.Writer) {
			if len(plan) == 0 {
				fmt.Fprintf(w, "node %d has no replicas\n", n)
				return
			}
			cli.Row(w, "PARTITION", "FROM", "TO")
			for _, m := range plan {
				cli.Row(w, name(m.Topic, m.Partition), list(m.From), list(m.To))
			}
		})
	}
	return runReassignments(ctx, a, plan, noWait)
}

// planDrain returns the reassignments that move every replica off a node.
func (s *state) planDrain(node int32) (plan []reassignment, err error) {
	if _, ok := s.find(node); !ok {
		return nil, fmt.Errorf("node %d: no such node: see pawl cluster nodes", node)
	}
	has := map[int32]int{} // how many replicas each node has, planned ones included
	for i := range s.partitions {
		for _, r := range s.partitions[i].Replicas {
			has[r]++
		}
	}
	var stuck []string // partitions for which no other node is available
	for i := range s.partitions {
		p := &s.partitions[i]
		at := slices.Index(p.Replicas, node)
		// Skip a partition that has no replica on the node, or whose ongoing reassignment removes it.
		if at < 0 || slices.Contains(s.moving[p.Topic][p.Partition].RemovingReplicas, node) {
			continue
		}
		target, ok := s.replacementFor(p.Replicas, node, has)
		if !ok {
			stuck = append(stuck, name(p.Topic, p.Partition))
			continue
		}
		has[node]--
		has[target]++
		to := slices.Clone(p.Replicas)
		to[at] = target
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
// replicas according to has.
func (s *state) replacementFor(replicas []int32, from int32, has map[int32]int) (int32, bool) {
	racks := map[string]bool{}
	for _, r := range replicas {
		if b, ok := s.find(r); ok && r != from && b.rack != "" {
			racks[b.rack] = true
		}
	}
	var free []broker
	for _, b := range s.brokers {
		if !b.fenced && !slices.Contains(replicas, b.id) {
			free = append(free, b)
		}
	}
	if len(free) == 0 {
		return -1, false
	}
	crowded := func(b broker) int {
		if racks[b.rack] {
			return 1
		}
		return 0
	}
	return slices.MinFunc(free, func(x, y broker) int {
		return cmp.Or(cmp.Compare(crowded(x), crowded(y)), cmp.Compare(has[x.id], has[y.id]), cmp.Compare(x.id, y.id))
	}).id, true
}
