package transaction

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
)

func init() {
	register((*shard).endTxn, coordination.Routing[*kmsg.EndTxnRequest, *kmsg.EndTxnResponse]{
		Key: func(r *kmsg.EndTxnRequest) (string, error) { return validID(r.TransactionalID) },
	})
}

// endTxn serves EndTxn, which commits or aborts. The response waits for the Prepare record, not for the
// markers. From version 5 on it carries the producer id and epoch for the next transaction.
func (s *shard) endTxn(_ *wire.Request, req *kmsg.EndTxnRequest, at moment, fx *effects) (*kmsg.EndTxnResponse, error) {
	// version is the transaction version. EndTxn 5 and later use version 2 (the constant Version, KIP-890).
	version := int16(classicVersion)
	if req.Version >= 5 {
		version = Version
	}
	p, err := s.end(req.TransactionalID, producerOf(req.ProducerID, req.ProducerEpoch), req.Commit, version, at, fx)
	// If err is not nil, the caller replaces this response with an error response. fencedSince turns
	// PRODUCER_FENCED into INVALID_PRODUCER_EPOCH for requests before version 2.
	return &kmsg.EndTxnResponse{Version: req.Version, ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch)}, fencedSince(2, req, err)
}

// end ends the transaction of owner, and returns the producer that owns the id afterwards. A retry for a
// transaction that has ended succeeds if it asks for the same outcome.
func (s *shard) end(id string, owner Producer, commit bool, version int16, at moment, fx *effects) (Producer, error) {
	// In the settled state, a transaction whose markers are still being written already counts as complete.
	st, err := s.settled(id)
	if err != nil {
		return noProducer, err
	}
	if st.endedFor(owner, version) {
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
	if st.status != ongoing && (commit || version < Version) {
		return noProducer, wire.ErrInvalidTxnState
	}
	// The request has to wait while the markers of the previous transaction are being written.
	if err := s.checkWritable(id); err != nil {
		return noProducer, err
	}
	outcome := prepareAbort
	if commit {
		outcome = prepareCommit
	}
	return s.prepare(id, st, outcome, version, at, fx)
}

// endedFor reports whether an EndTxn from p refers to the transaction that has just ended, and so is a
// retry. In transaction version 2, ending a transaction bumps the epoch, so a retry carries the previous
// producer. In the classic protocol it carries the current one.
func (st state) endedFor(p Producer, version int16) bool {
	switch {
	case st.status != completeCommit && st.status != completeAbort:
		return false
	case version >= Version:
		return st.version >= Version && p == st.previous
	}
	return p == st.current
}
