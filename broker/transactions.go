package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/coordinators/transaction"
	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/storage/record"
)

// transactions is the component that connects the node's partitions to transaction coordinators, in both
// directions:
//   - Before a partition accepts a producer's first batch of a transaction, it asks the coordinator whether
//     the partition belongs to that transaction. This is a verification (KIP-890).
//   - When a transaction ends, its coordinator sends a commit or abort marker, which is appended to the
//     partition.
type transactions struct {
	node        *Node
	coordinator transaction.Coordinator  // this node's own transaction coordinator
	verifier    transaction.Verifier     // batches the verifications into requests
	markers     transaction.MarkerWriter // serves WriteTxnMarkers through appendMarker
}

func (t *transactions) init(n *Node) {
	t.node = n
	t.markers.Append = t.appendMarker
	t.coordinator = transaction.Coordinator{Config: n.cfg.transactionConfig(), NewProducerID: n.producerIDs.take}
}

func (t *transactions) nextWake() clock.Instant {
	return min(t.verifier.NextWake(), t.markers.NextWake())
}

func (t *transactions) wake(now clock.Instant) {
	t.verifier.Wake(now)
	t.markers.Wake(now)
}

// handleResponse is never called. flush sends its requests through the local transaction coordinator, which
// receives the responses.
func (t *transactions) handleResponse(PeerReply) {}

// flush sends the verifications that the partition table has requested (n.out.Verify), and reports whether
// there were any. Each result goes back to the table through Verified.
func (t *transactions) flush() bool {
	n := t.node
	requested := n.out.Verify
	if len(requested) == 0 && !t.verifier.HasQueued() {
		return false
	}
	n.out.Verify = nil
	for _, v := range requested {
		t.verify(transaction.Verification{
			TxnRef: transaction.TxnRef{
				TransactionalID: v.TransactionalID,
				Producer:        transaction.Producer{ID: v.Producer, Epoch: v.Epoch},
				Add:             v.Add,
			},
			Partition: transaction.Partition{Topic: v.Topic, Index: v.Partition},
			Done:      func(err error) { n.partitionTable.Verified(v.ID, err, n.moment(), &n.out) },
		})
	}
	// Flush addresses each request to the coordinator of its transactional id, which may be on any node. c is
	// this node's transaction coordinator, and serves here only to send the requests.
	c := n.cluster.coordinators.byRoute(api.TransactionCoordinator)
	for _, call := range t.verifier.Flush(n.Image(), n.env.Clock.Now()) {
		c.Call(call, &c.out)
	}
	return true
}

// verify queues a verification. If verification is disabled it succeeds at once, unless it must also add
// the partition to the transaction.
func (t *transactions) verify(v transaction.Verification) {
	if v.Add || t.node.cluster.brokerConfig.Bool("transaction.partition.verification.enable") {
		t.verifier.Add(v)
	} else {
		v.Done(nil)
	}
}

// appendMarker appends a marker to a partition, and calls done with the outcome.
//
// The partition may belong to a coordinator's own topic, such as __consumer_offsets. That coordinator keeps
// state for the partition, called a shard, which must see exactly the markers that are written. A new marker
// is therefore appended through the shard. A duplicate is acknowledged without being written, so it goes
// straight to the partition, like the markers of all other topics.
func (t *transactions) appendMarker(p transaction.Partition, marker record.Batch, done func(error)) {
	cs := &t.node.cluster.coordinators
	if c := cs.byTopic(p.Topic); c != nil {
		cs.flushAppends(c) // submit the shards' queued batches, so that CheckMarker sees them
		duplicate, err := t.node.partitionTable.CheckMarker(p.Topic, p.Index, marker)
		if err != nil {
			done(err)
			return
		}
		if !duplicate {
			c.AppendMarker(p.Index, marker, done, cs.node.moment(), &c.out)
			cs.flushAppends(c)
			return
		}
	}
	cs.append(p.Topic, p.Index, marker, done)
}

// TransactionStats counts what a node's transaction coordinator has done.
type TransactionStats transaction.Stats

// TransactionStats returns the counters since the node started.
func (n *Node) TransactionStats() TransactionStats {
	return TransactionStats(n.cluster.transactions.coordinator.Stats)
}

// Transactions describes the transactional ids that this node coordinates, including
// changes that have not committed. It is for checkers.
func (n *Node) Transactions() []kmsg.DescribeTransactionsResponseTransactionState {
	return transaction.DescribeAll(n.cluster.coordinators.byRoute(api.TransactionCoordinator).Runtime)
}
