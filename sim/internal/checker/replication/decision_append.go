package replication

// This file checks a leader's decisions to append the batches and markers of producers.

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	checkNameSequence    = "an append continues its producer's sequence"
	checkNameTransaction = "a transactional append follows its coordinator's commit"
)

// transactionRecord is a record that a coordinator has appended to __transaction_state.
type transactionRecord struct {
	log    storage.LogID
	batch  batchEntry
	offset record.Offset
	value  kmsg.TxnMetadataValue
}

// checkLeaderAppend checks the batches that a leader submits. Only a restore or a link submits several at once, and
// those have no producer.
func (c *DecisionChecker) checkLeaderAppend(leader *replicaState, batches []record.Batch) {
	b := batches[0]
	if leader.topic == metadata.TransactionState || leader.topic == "" && c.holdsTransactionState(leader) {
		c.noteTransactionRecords(leader.id, b)
	}
	if b.ProducerID() == record.NoProducer {
		return
	}
	previous := leader.log.lastBatchOf(b.ProducerID(), b.BaseOffset())
	if marker, ok := b.Marker(); ok {
		c.checkMarker(leader, b, marker)
		c.checkMarkerIsNew(leader, b, marker, previous)
		return
	}
	if b.Transactional() {
		c.checkTransactionalBatch(leader, b, previous)
	}
	// A log that was compacted or rebuilt may lack the producer's last batch.
	if previous != nil && !leader.log.compacted && !leader.log.rebuiltFromFiles && !continuesSequence(previous.id, b) && !c.excusesExpiry(leader.id, leader.name()) {
		c.Violate(checkNameSequence, "%s on node %d: offset %d has epoch %d and sequence %d, after %v",
			leader.name(), leader.node.id, b.BaseOffset(), b.ProducerEpoch(), b.BaseSequence(), previous.id)
	}
}

// continuesSequence reports whether b may follow the previous batch or marker of its producer.
func continuesSequence(previous batchID, b record.Batch) bool {
	switch {
	case b.ProducerEpoch() < previous.epoch:
		return false
	case previous.control, b.BaseSequence() == record.NoSequence: // markers and committed offsets have no sequence
		return true
	case b.ProducerEpoch() > previous.epoch:
		return b.BaseSequence() == 0
	}
	return b.BaseSequence() == previous.sequence.Add(previous.count)
}

func (c *DecisionChecker) holdsTransactionState(replica *replicaState) bool {
	topic, ok := c.Host.Image(replica.node.index()).TopicByID(replica.id.Topic)
	return ok && topic.Name == metadata.TransactionState
}

func (c *DecisionChecker) noteTransactionRecords(id storage.LogID, b record.Batch) {
	next := transactionRecord{log: id, batch: newBatchEntry(b), offset: b.BaseOffset()}
	for r, err := range codec.Records(slices.Clone(b), math.MaxInt32) {
		next.value = kmsg.TxnMetadataValue{}
		if err == nil && next.value.ReadFrom(r.Value) == nil { // a tombstone has no value
			producer := record.ProducerID(next.value.ProducerID)
			c.transactions[producer] = append(c.transactions[producer], next)
		}
		next.offset++
	}
}

// checkMarker checks that a marker carries a decision that its coordinator has committed.
func (c *DecisionChecker) checkMarker(leader *replicaState, b record.Batch, marker record.Marker) {
	want := kmsg.TransactionStatePrepareAbort
	if marker.Commit {
		want = kmsg.TransactionStatePrepareCommit
	}
	c.requireCommittedState(leader, b, "a marker has no decision", func(r *transactionRecord) bool {
		return r.value.State == want && r.offset+1 == marker.Decision
	})
}

// checkMarkerIsNew checks that a marker has a later coordinator epoch or decision than its producer's last one. A leader
// that appends a retried marker again would also let a delayed copy end the producer's next transaction.
func (c *DecisionChecker) checkMarkerIsNew(leader *replicaState, b record.Batch, marker record.Marker, previous *batchEntry) {
	for previous != nil && !previous.id.control {
		previous = leader.log.lastBatchOf(b.ProducerID(), previous.base)
	}
	if previous == nil || leader.log.compacted || leader.log.rebuiltFromFiles {
		return
	}
	last := previous.marker
	isNew := marker.CoordinatorEpoch > last.CoordinatorEpoch || marker.CoordinatorEpoch == last.CoordinatorEpoch && marker.Decision > last.Decision
	if !isNew && !c.excusesExpiry(leader.id, leader.name()) {
		c.Violate(checkNameTransaction, "a marker is not new: %s on node %d, offset %d has %+v after %+v", leader.name(), leader.node.id, b.BaseOffset(), marker, last)
	}
}

// checkTransactionalBatch checks that the coordinator has committed the partition as a part of the producer's transaction.
// If the producer's previous batch is a marker, that must have happened after the marker's decision.
func (c *DecisionChecker) checkTransactionalBatch(leader *replicaState, b record.Batch, previous *batchEntry) {
	var decision record.Offset
	if previous != nil {
		decision = previous.marker.Decision
	}
	hasPartition := func(t kmsg.TxnMetadataValueTopic) bool {
		return t.Topic == leader.topic && slices.Contains(t.Partitions, leader.id.Partition)
	}
	c.requireCommittedState(leader, b, "the partition is in no transaction", func(r *transactionRecord) bool {
		if r.value.State != kmsg.TransactionStateOngoing || !slices.ContainsFunc(r.value.Topics, hasPartition) {
			return false
		}
		// Offsets repeat after an unclean election, and a coordinator with a wrong clock may respond from old state.
		return r.offset >= decision || len(c.partitionModel(r.log).eras) > 1 || c.Exempt.ExcusesStale()
	})
}

// requireCommittedState requires that a matching record of b's producer and epoch is committed at the end of the step.
func (c *DecisionChecker) requireCommittedState(leader *replicaState, b record.Batch, problem string, matches func(*transactionRecord) bool) {
	producer, epoch, base := b.ProducerID(), b.ProducerEpoch(), b.BaseOffset()
	c.afterStep(leader.node, func() {
		records := c.transactions[producer]
		for i := len(records) - 1; i >= 0; i-- {
			if r := &records[i]; record.ProducerEpoch(r.value.ProducerEpoch) == epoch && c.wasCommitted(r.log, &r.batch) && matches(r) {
				return
			}
		}
		c.Violate(checkNameTransaction, problem+": %s on node %d, offset %d of producer %d/%d", leader.name(), leader.node.id, base, producer, epoch)
	})
}

// wasCommitted reports whether any era has committed a batch.
func (c *clusterModel) wasCommitted(id storage.LogID, batch *batchEntry) bool {
	return slices.ContainsFunc(c.partitionModel(id).eras, func(e *era) bool {
		i, ok := findEntry(e.committed, batch.base)
		return ok && e.committed[i].epoch == batch.epoch && e.committed[i].id == batch.id
	})
}
