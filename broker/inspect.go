package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/admission"
	"github.com/pawlbroker/pawl/broker/coordinator/group"
	"github.com/pawlbroker/pawl/broker/coordinator/hosting"
	"github.com/pawlbroker/pawl/broker/coordinator/sharestate"
	"github.com/pawlbroker/pawl/broker/coordinator/transaction"
	"github.com/pawlbroker/pawl/broker/coordinator/transaction/txnnode"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/partition/logdir"
	"github.com/pawlbroker/pawl/broker/partition/share"
	"github.com/pawlbroker/pawl/broker/partition/share/sharenode"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// inspector reads a node's state for its host, its monitor and checkers. It changes nothing. Node embeds it, so that its
// exported methods are those of a Node.
type inspector struct {
	node         *wiring.Node
	life         *lifecycle
	cluster      *cluster
	dirs         *logdir.Set
	meters       *meters
	admission    *admission.Pipeline
	groups       *hosting.Coordinator
	transactions *txnnode.Component
	shares       *sharenode.Component
	components   []wiring.Hooks // for Hooks.Sample
	sliceItems   int            // limits the work in one slice of SampleInSlices
}

// Ready reports whether the node is in the serving phase. phaseName is the name of its current
// phase.
func (in *inspector) Ready() (phaseName string, ok bool) {
	return in.life.phase.String(), in.life.phase == serving
}

// Leased reports whether the node holds a valid lease. If so, the controller cannot have
// fenced it and elected other leaders, so it may serve consumers.
func (in *inspector) Leased() bool { return in.cluster.membership.HasLease(in.node.Now()) }

// Connected reports whether the active controller has recently confirmed the node's metadata. This is weaker
// than Leased: over a slow link, a lease can expire before the response that grants it arrives.
func (in *inspector) Connected() bool { return in.node.Table.MetadataRecent(in.node.Now()) }

// Disputed returns a non-nil error while the node acknowledges no writes, because the voters have returned with empty
// data directories and another node has the former metadata.
func (in *inspector) Disputed() error { return in.cluster.disputed() }

// Leader returns the active controller that the node knows of, or metadata.NoNode.
func (in *inspector) Leader() metadata.NodeID { return in.cluster.leader() }

// ClusterTime returns the wall time that retention and other expiry use. It reports false while the node
// cannot trust its wall clock, in which case nothing may expire.
func (in *inspector) ClusterTime() (record.Timestamp, bool) { return in.cluster.time() }

// DirectoryID identifies the node's data directory in the metadata quorum (KIP-853). The
// node must have finished its recovery.
func (in *inspector) DirectoryID() [16]byte { return in.cluster.controller.Directory() }

// Stats returns the counters of the node's partitions.
func (in *inspector) Stats() partition.Stats { return in.node.Table.Stats }

// Image returns the committed metadata that the node has applied.
func (in *inspector) Image() metadata.Image { return in.node.Image() }

// Quorum returns the node's member of the metadata quorum, or nil during recovery. It is for
// checkers, which must not modify it.
func (in *inspector) Quorum() *quorum.Quorum { return in.cluster.quorum() }

// GroupShards yields the active shards of the group coordinator in partition order. It is for checkers, which must not
// modify them. After a step of the node, all of a shard's records have been appended to its log.
func (in *inspector) GroupShards(yield func(storage.LogID, record.LeaderEpoch, *group.Shard)) {
	for s := range in.groups.Runtime.ActiveShards() {
		yield(s.Log, s.Epoch, group.ShardOf(s.Shard))
	}
}

// Table returns the node's partitions. It is for checkers, which must not modify it.
func (in *inspector) Table() *partition.Table { return in.node.Table }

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
func (in *inspector) AccessStats() AccessStats {
	denied, throttled := in.admission.Stats()
	stats := AccessStats{Denied: denied}
	for _, t := range throttled {
		stats.Throttled = append(stats.Throttled, ThrottleStats(t))
	}
	return stats
}

// TransactionStats counts what a node's transaction coordinator has done.
type TransactionStats transaction.Stats

// TransactionStats returns the counters since the node started.
func (in *inspector) TransactionStats() TransactionStats {
	return TransactionStats(in.transactions.Stats())
}

// Transactions describes the transactional ids that this node coordinates, including
// changes that have not committed. It is for checkers.
func (in *inspector) Transactions() []kmsg.DescribeTransactionsResponseTransactionState {
	return in.transactions.Describe()
}

// ShareStore holds the state of the share partitions in one partition of __share_group_state. It is for
// checkers, which can replay a log on the zero value and compare the result with a coordinator's.
type ShareStore = sharestate.Store

// ShareStores yields the active shards of this node's share coordinator, in partition order. They include
// records that have not committed. It is for checkers, which must not modify them.
func (in *inspector) ShareStores(yield func(storage.LogID, record.LeaderEpoch, *ShareStore)) {
	in.shares.Stores(yield)
}

// ShareSample is a summary of the share partitions that a node leads and has loaded.
type ShareSample = share.Sample

// ShareSample summarizes the share partitions that this node leads and has loaded. It changes nothing.
func (in *inspector) ShareSample() ShareSample { return in.shares.Manager.Sample(in.node.Now()) }
