package txnnode

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/transaction"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// commitOffsets passes a TxnOffsetCommit to the group coordinator, after a verification.
//
// The offsets are written to the group's partition of __consumer_offsets, and stay pending until a
// transaction marker is written there. No marker would ever come if the producer's transaction did not
// include that partition, so the transaction coordinator is first asked whether it does (KIP-890). From
// version 5 on, the same call adds the partition to the transaction.
func (c *Component) commitOffsets(r wiring.Request) {
	n, groups, req := c.node, c.cfg.Groups, r.Body.(*kmsg.TxnOffsetCommitRequest)
	fail := func(err error) { n.Reply(r.Caller, failedTxnOffsetCommit(req, err, n.Image())) }
	// A request with an empty group id, or without any existing partition, fails before the verification,
	// which could begin a transaction. fail reports an unknown partition as such, so the client sees
	// INVALID_GROUP_ID only in the first case.
	if req.Group == "" || !hasExistingPartition(req, n.Image()) {
		fail(wire.ErrInvalidGroupID)
		return
	}
	shard, err := groups.Locate(req.Group)
	if err != nil {
		fail(err)
		return
	}
	p := transaction.Partition{Topic: groups.Topic(), Index: shard.Log.Partition}
	owner := transaction.Producer{ID: record.ProducerID(req.ProducerID), Epoch: record.ProducerEpoch(req.ProducerEpoch)}

	before := n.Table.ProducerStatus(p.Topic, p.Index, owner.ID)
	verified := func(err error) {
		after := n.Table.ProducerStatus(p.Topic, p.Index, owner.ID)
		currentShard, _ := groups.Locate(req.Group)
		switch {
		case err != nil:
			fail(groupVerificationError(err))
		// If the transaction ended or the group's shard was reloaded during the verification, its result
		// is out of date, and the request starts over.
		case currentShard != shard || after.LastMarker != before.LastMarker || c.cfg.Stopping():
			assert.Reached("broker: offset verification overtaken by a marker or a reload")
			n.Retry(r)
		default:
			groups.Handle(r)
		}
	}
	switch {
	case owner.ID < 0:
		fail(wire.ErrProducerIDMapping)
	// The epoch is stale or negative. before.Epoch is -1 for a producer that the partition does not know.
	case owner.Epoch < max(before.Epoch, 0):
		fail(producer.ErrFenced)
	// A transaction that is already open in the partition needs no verification.
	case before.Open && before.Epoch == owner.Epoch:
		verified(nil)
	default:
		txn := transaction.TxnRef{TransactionalID: req.TransactionalID, Producer: owner, Add: req.Version >= 5}
		c.verify(transaction.Verification{TxnRef: txn, Partition: p, Done: verified})
	}
}

// failedTxnOffsetCommit reports err for the partitions that exist, as Kafka does.
func failedTxnOffsetCommit(req *kmsg.TxnOffsetCommitRequest, err error, image metadata.Image) kmsg.Response {
	resp := wire.ErrorResponse(req, txnOffsetCommitError(err, req.Version)).(*kmsg.TxnOffsetCommitResponse)
	for _, t := range resp.Topics {
		for i, p := range t.Partitions {
			if err := checkCommitPartition(image, req.Version, t.Topic, t.TopicID, p.Partition); err != nil {
				t.Partitions[i].ErrorCode = wire.Code(err)
			}
		}
	}
	return resp
}

// checkCommitPartition returns an error unless a partition exists. Version 6 names topics by id.
func checkCommitPartition(image metadata.Image, version int16, name string, id metadata.TopicID, index int32) error {
	topic, exists := image.Topic(name)
	if version >= 6 {
		topic, exists = image.LiveTopicByID(id)
		if !exists {
			return metadata.ErrUnknownTopicID
		}
	}
	if !exists || index < 0 || index >= topic.Partitions {
		return metadata.ErrUnknownTopic
	}
	return nil
}

// hasExistingPartition reports whether one of the request's partitions exists.
func hasExistingPartition(req *kmsg.TxnOffsetCommitRequest, image metadata.Image) bool {
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if checkCommitPartition(image, req.Version, t.Topic, t.TopicID, p.Partition) == nil {
				return true
			}
		}
	}
	return false
}

// groupVerificationError maps a transaction coordinator's error to the group
// coordinator's. A client retries COORDINATOR_LOAD_IN_PROGRESS at the same broker.
func groupVerificationError(err error) error {
	if errors.Is(err, wire.ErrProducerFenced) {
		return producer.ErrFenced
	}
	for _, final := range []error{wire.ErrProducerIDMapping, wire.ErrTransactionAbortable, metadata.ErrInvalidRequest} {
		if errors.Is(err, final) {
			return err
		}
	}
	return wire.ErrCoordinatorLoading
}

// txnOffsetCommitError replaces errors that clients of a version do not know.
func txnOffsetCommitError(err error, version int16) error {
	switch {
	case version < 2 && errors.Is(err, wire.ErrCoordinatorLoading):
		return wire.ErrCoordinatorNotAvailable
	case version < 4 && errors.Is(err, wire.ErrTransactionAbortable):
		return wire.ErrInvalidTxnState
	}
	return err
}
