// Package txnnode connects transactions to a node. Besides the coordinator and its producer ids, it runs the
// partitions' side of the protocol: the verification that a partition belongs to a transaction, before the partition
// accepts its first batch (KIP-890), and the appending of markers.
package txnnode

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/hosting"
	"github.com/pawlbroker/pawl/broker/coordinator/transaction"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/storage/record"
)

// Config connects a Component to the rest of its node.
type Config struct {
	Coordinators *hosting.Set
	Groups       *hosting.Coordinator
	MaxEpoch     record.ProducerEpoch // zero means transaction.MaxEpoch
	CopiedAt     record.Timestamp
	Stopping     func() bool // the node rejects new requests
}

// Component holds the transactions of one node.
type Component struct {
	node        *wiring.Node
	cfg         Config
	coordinator transaction.Coordinator
	hosted      *hosting.Coordinator
	producerIDs producerIDAllocator
	verifier    transaction.Verifier
	markers     transaction.MarkerWriter
}

// New adds the coordinator to cfg.Coordinators, and registers the handlers.
func New(n *wiring.Node, cfg Config) (*Component, wiring.Hooks) {
	c := &Component{node: n, cfg: cfg, producerIDs: producerIDAllocator{node: n}}
	c.coordinator.NewProducerID = c.producerIDs.take
	c.coordinator.Config = transaction.Config{
		MaxTimeout:           n.Duration("transaction.max.timeout.ms"),
		TimeoutCheckInterval: n.Duration("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
		IDExpiration:         n.Duration("transactional.id.expiration.ms"),
		ExpiryCheckInterval:  n.Duration("transaction.remove.expired.transaction.cleanup.interval.ms"),
		MaxEpoch:             cmp.Or(cfg.MaxEpoch, transaction.MaxEpoch),
		CopiedAt:             cfg.CopiedAt,
	}
	c.hosted = cfg.Coordinators.Add(api.TransactionCoordinator, c.coordinator.Definition(),
		5*time.Second, n.Config.Int("transaction.state.log.load.buffer.size"))
	c.markers.Append = func(p transaction.Partition, marker record.Batch, done func(error)) {
		cfg.Coordinators.AppendMarker(p.Topic, p.Index, marker, done)
	}
	n.Handlers.Register(kmsg.InitProducerID, c.initProducerID)
	n.Handlers.Register(kmsg.TxnOffsetCommit, c.commitOffsets)
	n.Handlers.Register(kmsg.WriteTxnMarkers, c.writeMarkers)
	return c, wiring.Hooks{
		NextWake: c.nextWake, Wake: c.wake, Flush: c.flush, Sample: c.sample,
		Apply: func(metadata.Delta) { c.verifier.SetImage(n.Image()) },
	}
}

func (c *Component) nextWake() clock.Instant {
	return min(c.verifier.NextWake(), c.markers.NextWake())
}

func (c *Component) wake(now clock.Instant) {
	c.verifier.Wake(now)
	c.markers.Wake(now)
}

// flush sends the verifications that the partition table has requested.
func (c *Component) flush() bool {
	n := c.node
	requested := n.Output.Verify
	if len(requested) == 0 && !c.verifier.HasQueued() {
		return false
	}
	n.Output.Verify = nil
	for _, v := range requested {
		c.verify(transaction.Verification{
			TxnRef: transaction.TxnRef{
				TransactionalID: v.TransactionalID,
				Producer:        transaction.Producer{ID: v.Producer, Epoch: v.Epoch},
				Add:             v.Add,
			},
			Partition: transaction.Partition{Topic: v.Topic, Index: v.Partition},
			Done:      func(err error) { n.Table.Verified(v.ID, err, n.EventTime(), n.Output) },
		})
	}
	// The local coordinator only sends the calls, each to the coordinator of its transactional id.
	for _, call := range c.verifier.Flush(n.Image(), n.Now()) {
		c.hosted.Send(call)
	}
	return true
}

// verify queues a verification. If verification is disabled it succeeds at once, unless it must also add
// the partition to the transaction.
func (c *Component) verify(v transaction.Verification) {
	if v.Add || c.node.Config.Bool("transaction.partition.verification.enable") {
		c.verifier.Add(v)
	} else {
		v.Done(nil)
	}
}

func (c *Component) writeMarkers(r wiring.Request) {
	n, fromClient := c.node, r.Peer == wire.NoPeer
	reply := func(resp kmsg.Response) { n.Reply(r.Caller, resp) }
	c.markers.Write(r.Body.(*kmsg.WriteTxnMarkersRequest), fromClient, n.Image(), n.EventTime(), reply)
}

// Stats returns the coordinator's counters.
func (c *Component) Stats() transaction.Stats { return c.coordinator.Stats }

// Describe describes the transactional ids that this node coordinates.
func (c *Component) Describe() []kmsg.DescribeTransactionsResponseTransactionState {
	return transaction.DescribeAll(c.hosted.Runtime)
}

func (c *Component) sample(s *telemetry.Sample, _ telemetry.Detail) {
	stats := c.Stats()
	s.Transactions = telemetry.Transactions{
		Committed: stats.Committed, Aborted: stats.Aborted, TimedOut: stats.TimedOut, Fenced: stats.Fenced,
		ExpiredIDs: stats.ExpiredIDs, MarkerRetries: stats.MarkerRetries, OldestOpen: c.node.Table.OldestTransaction(),
	}
}
