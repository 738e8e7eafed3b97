package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/probe"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/rebalance"
)

// blockers returns one entry for each reassignment in s.moving.Sorted: why it cannot finish at present, or
// "" if no cause is known. It asks the brokers whether their disks are full.
func (s *state) blockers(ctx context.Context, client *kgo.Client) (causes []string) {
	moving := s.moving.Sorted()
	if len(moving) == 0 {
		return nil
	}
	var set kadm.TopicsSet
	for _, m := range moving {
		set.Add(m.Topic, m.Partition)
	}
	disks := probe.DescribeDisks(ctx, client, s.unfenced(), set)
	partitions := map[string]*kadm.PartitionDetail{}
	for i := range s.partitions {
		partitions[name(s.partitions[i].Topic, s.partitions[i].Partition)] = &s.partitions[i]
	}
	for _, m := range moving {
		causes = append(causes, s.blocker(partitions[name(m.Topic, m.Partition)], m.RemovingReplicas, disks.FullFor(m.Topic, m.Partition)))
	}
	return causes
}

// blocker returns why the reassignment of p cannot finish, or "". A reassignment ends when all target
// replicas are in sync, so it is blocked if the partition has no leader, or if a target replica outside the
// ISR is down or has a full disk. removing lists the replicas that are not targets, and full the full disks
// that affect p. p is nil if the metadata lacks the partition.
func (s *state) blocker(p *kadm.PartitionDetail, removing []int32, full []probe.FullDisk) string {
	if p == nil {
		return ""
	}
	if p.Leader < 0 {
		return "no leader"
	}
	for _, node := range p.Replicas {
		switch b, registered := s.find(node); {
		case slices.Contains(p.ISR, node) || slices.Contains(removing, node):
		case !registered || b.fenced:
			return fmt.Sprintf("node %d is down", node)
		case slices.ContainsFunc(full, func(d probe.FullDisk) bool { return d.Node == node }):
			return fmt.Sprintf("disk full on node %d", node)
		}
	}
	return ""
}

// newBlockedNotices returns the printer of blocked reassignments for `pawl cluster move`.
func newBlockedNotices(a *cli.App) *rebalance.BlockedNotices {
	return &rebalance.BlockedNotices{App: a, Cancel: func(topic string, partition int32) string {
		return fmt.Sprintf("pawl cluster move %s %d --cancel", topic, partition)
	}}
}

// printBlocked prints the cause of each blocked reassignment in moving. It only adds detail to a command,
// so it ignores errors.
func printBlocked(ctx context.Context, client *kgo.Client, moving kadm.ListPartitionReassignmentsResponses, notices *rebalance.BlockedNotices) {
	// Build only the part of the state that blockers needs: the brokers, which describe fetches, and the
	// partitions of the topics being reassigned.
	s, set := &state{moving: moving}, kadm.TopicsSet{}
	moving.Each(func(m kadm.ListPartitionReassignmentsResponse) { set.Add(m.Topic, m.Partition) })
	if len(set) == 0 || s.describe(ctx, client) != nil {
		return
	}
	topics, err := kadm.NewClient(client).ListTopicsWithInternal(ctx, set.Topics()...)
	if err != nil {
		return
	}
	topics.EachPartition(func(p kadm.PartitionDetail) { s.partitions = append(s.partitions, p) })
	causes := s.blockers(ctx, client)
	for i, m := range moving.Sorted() {
		notices.Tell(m.Topic, m.Partition, causes[i])
	}
}
