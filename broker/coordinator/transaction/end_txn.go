package transaction

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
)

func init() {
	register((*shard).endTxn, coordination.Routing[*kmsg.EndTxnRequest, *kmsg.EndTxnResponse]{
		Key: func(r *kmsg.EndTxnRequest) (string, error) { return validateID(r.TransactionalID) },
	})
}

// endTxn serves EndTxn, which commits or aborts. The response waits for the Prepare record, not for the
// markers. From version 5 on it carries the producer id and epoch for the next transaction.
func (s *shard) endTxn(_ *wire.Request, req *kmsg.EndTxnRequest, at eventTime, fx *effects) (*kmsg.EndTxnResponse, error) {
	txnVersion := int16(protocolClassic)
	if req.Version >= 5 { // KIP-890
		txnVersion = ProtocolV2
	}
	p, err := s.endTransaction(req.TransactionalID, producerOf(req.ProducerID, req.ProducerEpoch), req.Commit, txnVersion, at, fx)
	resp := &kmsg.EndTxnResponse{Version: req.Version, ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch)}
	// Older versions get INVALID_PRODUCER_EPOCH in place of PRODUCER_FENCED (KIP-588).
	const producerFencedVersion = 2
	return resp, downgradeFencedError(producerFencedVersion, req, err) // an error replaces resp
}

// endTransaction ends the transaction of owner, and returns the producer that owns the id afterwards. A retry for a
// transaction that has ended succeeds if it asks for the same outcome.
func (s *shard) endTransaction(id string, owner Producer, commit bool, version int16, at eventTime, fx *effects) (Producer, error) {
	// A transaction whose markers are still being written already counts as complete.
	st, err := s.stateAfterMarkers(id)
	if err != nil {
		return noProducer, err
	}
	if st.isEndTxnRetry(owner, version) {
		assert.Reached("transaction: EndTxn for a transaction that has ended")
		if commit != (st.status == completeCommit) {
			return noProducer, wire.ErrInvalidTxnState
		}
		return st.current, nil
	}
	if err := st.checkOwner(owner); err != nil {
		return noProducer, err
	}
	// Without an ongoing transaction, only an abort in transaction version 2 is valid. There a client
	// cannot know whether a failed produce has begun a transaction, so it may always abort.
	if st.status != ongoing && (commit || version < ProtocolV2) {
		return noProducer, wire.ErrInvalidTxnState
	}
	// The request has to wait while the markers of the previous transaction are being written.
	if err := s.checkNoPendingMarkers(id); err != nil {
		return noProducer, err
	}
	outcome := prepareAbort
	if commit {
		// A backup pauses commits while it chooses the offsets up to which it copies.
		if err := cmp.Or(s.checkNotRestored(id, owner), s.checkNotPaused(at)); err != nil {
			return noProducer, err
		}
		outcome = prepareCommit
	}
	return s.prepare(id, st, outcome, version, at, fx)
}

// isEndTxnRetry reports whether an EndTxn from p refers to the transaction that has just ended, and so is a
// retry. In transaction version 2, ending a transaction bumps the epoch, so a retry carries the previous
// producer. In the classic protocol it carries the current one.
func (st state) isEndTxnRetry(p Producer, version int16) bool {
	switch {
	case st.status != completeCommit && st.status != completeAbort:
		return false
	case version >= ProtocolV2:
		return st.version >= ProtocolV2 && p == st.previous
	}
	return p == st.current
}
