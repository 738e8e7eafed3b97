package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/group"
	"github.com/pawlbroker/pawl/broker/internal/coordinators/sharestate"
	"github.com/pawlbroker/pawl/broker/internal/coordinators/transaction"
	"github.com/pawlbroker/pawl/broker/internal/share"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Ready reports whether the node is in the serving phase. phaseName is the name of its current
// phase.
func (n *Node) Ready() (phaseName string, ok bool) { return n.phase.String(), n.phase == serving }

// Leased reports whether the node holds a valid lease. If so, the controller cannot have
// fenced it and elected other leaders, so it may serve consumers.
func (n *Node) Leased() bool { return n.cluster.membership.HasLease(n.env.Clock.Now()) }

// Connected reports whether the active controller has recently confirmed the node's metadata. This is weaker
// than Leased: over a slow link, a lease can expire before the response that grants it arrives.
func (n *Node) Connected() bool { return n.partitionTable.MetadataRecent(n.env.Clock.Now()) }

// Disputed returns a non-nil error while the node acknowledges no writes, because the voters have returned with empty
// data directories and another node has the former metadata.
func (n *Node) Disputed() error {
	if n.cluster.controller == nil {
		return nil
	}
	return n.cluster.controller.Disputed()
}

// Leader returns the active controller that the node knows of, or metadata.NoNode.
func (n *Node) Leader() metadata.NodeID {
	if n.cluster.controller == nil {
		return metadata.NoNode
	}
	return n.cluster.controller.Log().Leader()
}

// Stats returns the counters of the node's partitions.
func (n *Node) Stats() partition.Stats { return n.partitionTable.Stats }

// Image returns the committed metadata that the node has applied.
func (n *Node) Image() metadata.Image { return n.cluster.image() }

// Quorum returns the node's member of the metadata quorum, or nil during recovery. It is for
// checkers, which must not modify it.
func (n *Node) Quorum() *quorum.Quorum {
	if n.cluster.controller == nil {
		return nil
	}
	return n.cluster.controller.Log().Quorum()
}

// GroupShards yields the active shards of the group coordinator in partition order. It is for checkers, which must not
// modify them. After a step of the node, all of a shard's records have been appended to its log.
func (n *Node) GroupShards(yield func(storage.LogID, record.LeaderEpoch, *group.Shard)) {
	for s := range n.groups.Runtime.ActiveShards() {
		yield(s.Log, s.Epoch, group.ShardOf(s.Shard))
	}
}

// Table returns the node's partitions. It is for checkers, which must not modify it.
func (n *Node) Table() *partition.Table { return n.partitionTable }

// ThrottleStats counts the responses that one kind of quota has throttled.
type ThrottleStats struct {
	Quota     string // its key, such as producer_byte_rate
	Responses int64
	Millis    int64 // the sum of their throttle times
}

// AccessStats counts what ACLs and quotas have done since the node started.
type AccessStats struct {
	// Denied counts requests that lacked a permission, and denied reads of a partition.
	Denied    int64
	Throttled []ThrottleStats
}

// AccessStats returns the counters.
func (n *Node) AccessStats() AccessStats {
	denied, throttled := n.admission.Stats()
	stats := AccessStats{Denied: denied}
	for _, t := range throttled {
		stats.Throttled = append(stats.Throttled, ThrottleStats(t))
	}
	return stats
}

// TransactionStats counts what a node's transaction coordinator has done.
type TransactionStats transaction.Stats

// TransactionStats returns the counters since the node started.
func (n *Node) TransactionStats() TransactionStats { return TransactionStats(n.transactions.Stats()) }

// Transactions describes the transactional ids that this node coordinates, including
// changes that have not committed. It is for checkers.
func (n *Node) Transactions() []kmsg.DescribeTransactionsResponseTransactionState {
	return n.transactions.Describe()
}

// ShareStore holds the state of the share partitions in one partition of __share_group_state. It is for
// checkers, which can replay a log on the zero value and compare the result with a coordinator's.
type ShareStore = sharestate.Store

// ShareStores yields the active shards of this node's share coordinator, in partition order. They include
// records that have not committed. It is for checkers, which must not modify them.
func (n *Node) ShareStores(yield func(storage.LogID, record.LeaderEpoch, *ShareStore)) {
	n.shares.Stores(yield)
}

// ShareSample is a summary of the share partitions that a node leads and has loaded.
type ShareSample = share.Sample

// ShareSample summarizes the share partitions that this node leads and has loaded. It changes nothing.
func (n *Node) ShareSample() ShareSample { return n.shares.Manager.Sample(n.env.Clock.Now()) }
