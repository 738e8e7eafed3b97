package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/probe"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/rebalance"
)

// blockedCauses returns one entry for each reassignment in s.reassignments.Sorted: why it cannot finish at
// present, or "" if no cause is known. It asks the brokers whether their disks are full.
func (s *clusterState) blockedCauses(ctx context.Context, client *kgo.Client) (causes []string) {
	moving := s.reassignments.Sorted()
	if len(moving) == 0 {
		return nil
	}
	var set kadm.TopicsSet
	for _, m := range moving {
		set.Add(m.Topic, m.Partition)
	}
	disks := probe.DescribeDisks(ctx, client, s.unfencedBrokers(), set)
	partitions := map[string]*kadm.PartitionDetail{}
	for i := range s.partitions {
		p := &s.partitions[i]
		partitions[partitionName(p.Topic, p.Partition)] = p
	}
	for _, m := range moving {
		p := partitions[partitionName(m.Topic, m.Partition)]
		causes = append(causes, s.blockedCause(p, m.RemovingReplicas, disks.FullFor(m.Topic, m.Partition)))
	}
	return causes
}

// blockedCause returns why the reassignment of p cannot finish, or "". A reassignment ends when all target
// replicas are in sync, so it is blocked if the partition has no leader, or if a target replica outside the
// ISR is down or has a full disk. removing lists the replicas that are not targets, and full the full disks
// that affect p. p is nil if the metadata lacks the partition.
func (s *clusterState) blockedCause(p *kadm.PartitionDetail, removing []int32, full []probe.FullDisk) string {
	if p == nil {
		return ""
	}
	if p.Leader < 0 {
		return "no leader"
	}
	for _, node := range p.Replicas {
		if slices.Contains(p.ISR, node) || slices.Contains(removing, node) {
			continue
		}
		b, registered := s.findBroker(node)
		switch {
		case !registered || b.fenced:
			return fmt.Sprintf("node %d is down", node)
		case slices.ContainsFunc(full, func(d probe.FullDisk) bool { return d.Node == node }):
			return fmt.Sprintf("disk full on node %d", node)
		}
	}
	return ""
}

// printBlocked prints the cause of each blocked reassignment in moving. It only adds detail to a command,
// so it ignores errors.
func printBlocked(ctx context.Context, client *kgo.Client, moving kadm.ListPartitionReassignmentsResponses, notices *rebalance.BlockedNotices) {
	// Build only the part of the state that blockedCauses needs: the brokers, from fetchBrokers, and the
	// partitions of the topics being reassigned.
	s := &clusterState{reassignments: moving}
	set := kadm.TopicsSet{}
	moving.Each(func(m kadm.ListPartitionReassignmentsResponse) { set.Add(m.Topic, m.Partition) })
	if len(set) == 0 {
		return
	}
	if err := s.fetchBrokers(ctx, client); err != nil {
		return
	}
	topics, err := kadm.NewClient(client).ListTopicsWithInternal(ctx, set.Topics()...)
	if err != nil {
		return
	}
	topics.EachPartition(func(p kadm.PartitionDetail) { s.partitions = append(s.partitions, p) })
	causes := s.blockedCauses(ctx, client)
	for i, m := range moving.Sorted() {
		notices.Print(wire.BalanceMove{Topic: m.Topic, Partition: m.Partition, Manual: true, Blocked: causes[i]})
	}
}
