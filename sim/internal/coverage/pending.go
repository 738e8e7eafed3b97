package coverage

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Operation is a change of a partition that takes several steps.
type Operation string

// The operations. A rebalance belongs to the partition of the group's coordinator. A transaction belongs to the
// partitions that it has written, and once it is decided, also to that of its coordinator.
const (
	Election    Operation = "an election"
	Comparison  Operation = "a comparison of logs"
	Truncation  Operation = "a truncation"
	Move        Operation = "a move"
	Rebalance   Operation = "a rebalance"
	Transaction Operation = "a transaction"
)

// Pending returns an operation that has begun in a partition and has not ended, or "". It also returns the machine
// that the operation depends on, if there is a single one.
func Pending(c *cluster.Cluster, topic *metadata.Topic, p *metadata.Partition) (Operation, *cluster.Machine) {
	if p.Leader == metadata.NoNode {
		if len(p.ELR) > 1 && (len(p.Restarted) > 0 || p.Quorum.MaxBehind > 0) {
			return Comparison, nil
		}
		return Election, nil
	}
	m := c.Machine(p.Leader)
	leader, ok := status(m, p)
	if !ok {
		return "", nil
	}
	for _, node := range p.Replicas {
		if follower, ok := status(c.Machine(node), p); ok && leader.Leads && hasDiverged(&follower, &leader) {
			return Truncation, c.Machine(node)
		}
	}
	isHandingOver := p.Quorum.MaxBehind > 0 && p.Quorum.NextLeader != p.Leader
	switch {
	case leader.LeaderEpoch != p.LeaderEpoch, !leader.Settled, isHandingOver:
		return Election, m
	case p.Reassigning():
		return Move, nil
	case topic.Name == metadata.ConsumerOffsets && isRebalancing(m, leader.Log):
		return Rebalance, m
	case leader.LastStable < leader.HighWatermark, topic.Name == metadata.TransactionState && isCompleting(m, topic, p):
		return Transaction, m
	}
	return "", nil
}

func status(m *cluster.Machine, p *metadata.Partition) (partition.Summary, bool) {
	if !m.Serving() {
		return partition.Summary{}, false
	}
	return m.Node.Table().Summary(storage.LogID{Topic: p.Topic, Partition: p.Index})
}

// hasDiverged reports whether a follower's last epoch goes beyond the end of that epoch on the leader.
func hasDiverged(follower, leader *partition.Summary) bool {
	if len(follower.Epochs) == 0 {
		return false
	}
	last := follower.Epochs[len(follower.Epochs)-1].Epoch
	if i := slices.IndexFunc(leader.Epochs, func(e replica.EpochStart) bool { return e.Epoch > last }); i >= 0 {
		return follower.LogEnd > leader.Epochs[i].Start
	}
	return follower.LogEnd > leader.LogEnd
}

func isRebalancing(m *cluster.Machine, log storage.LogID) bool {
	var listed kmsg.ListGroupsResponse
	m.Node.GroupShards(func(id storage.LogID, _ record.LeaderEpoch, shard *group.Shard) {
		if id == log {
			shard.List([]string{"PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling"}, nil, &listed)
		}
	})
	return len(listed.Groups) > 0
}

func isCompleting(m *cluster.Machine, topic *metadata.Topic, p *metadata.Partition) bool {
	return slices.ContainsFunc(m.Node.Transactions(), func(t kmsg.DescribeTransactionsResponseTransactionState) bool {
		isDecided := t.State == "PrepareCommit" || t.State == "PrepareAbort"
		return isDecided && metadata.GroupPartition(t.TransactionalID, topic.Partitions) == p.Index
	})
}
