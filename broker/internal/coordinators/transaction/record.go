package transaction

// This file encodes and decodes the records of __transaction_state.

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Records are Kafka's TransactionLogKey version 0 and TransactionLogValue version 1.
// Kafka keeps the previous epoch in memory only, and so fences a producer whose retry
// spans a coordinator change. Here it is a tagged field, which other readers ignore.
const (
	keyVersion       = 0
	valueVersion     = 1
	tagPreviousEpoch = wire.FirstTag
)

var errMalformed = errors.New("malformed transaction state record")

func encodeKey(id string) []byte {
	key := kmsg.TxnMetadataKey{Version: keyVersion, TransactionalID: id}
	return key.AppendTo(make([]byte, 0, 4+len(id)))
}

func decodeKey(b []byte) (string, error) {
	var key kmsg.TxnMetadataKey
	if err := key.ReadFrom(b); err != nil {
		return "", fmt.Errorf("%w: key: %w", errMalformed, err)
	}
	if key.Version != keyVersion {
		return "", fmt.Errorf("%w: key version %d", errMalformed, key.Version)
	}
	return key.TransactionalID, nil
}

func (st state) encode() []byte {
	v := kmsg.TxnMetadataValue{
		Version: valueVersion, State: st.status, ClientTransactionVersion: st.version, TimeoutMillis: st.timeoutMillis,
		ProducerID: int64(st.current.ID), ProducerEpoch: int16(st.current.Epoch),
		PreviousProducerID: int64(st.previous.ID), NextProducerID: int64(st.nextID), NextProducerEpoch: int16(noEpoch),
		StartTimestamp: int64(st.started), LastUpdateTimestamp: int64(st.updated),
	}
	if st.status != empty { // Kafka's reader allows a null topic list only in the Empty state
		v.Topics = []kmsg.TxnMetadataValueTopic{}
	}
	for topic, indexes := range byTopic(st.partitions) {
		v.Topics = append(v.Topics, kmsg.TxnMetadataValueTopic{Topic: topic, Partitions: indexes})
	}
	if st.previous.Epoch != noEpoch {
		wire.SetTag(&v.UnknownTags, tagPreviousEpoch, int64(st.previous.Epoch))
	}
	return v.AppendTo(make([]byte, 0, 128))
}

// decodeState decodes the value of a record, and rejects a state that the coordinator could not have
// written.
func decodeState(b []byte) (state, error) {
	var v kmsg.TxnMetadataValue
	if err := v.ReadFrom(b); err != nil {
		return state{}, fmt.Errorf("%w: value: %w", errMalformed, err)
	}
	st := state{
		status: v.State, version: v.ClientTransactionVersion, timeoutMillis: v.TimeoutMillis,
		current: producerOf(v.ProducerID, v.ProducerEpoch), previous: noProducer, nextID: record.ProducerID(v.NextProducerID),
		started: record.Timestamp(v.StartTimestamp), updated: record.Timestamp(v.LastUpdateTimestamp),
	}
	if epoch, ok := wire.GetTag(&v.UnknownTags, tagPreviousEpoch); ok && int16(epoch) >= 0 {
		st.previous = producerOf(v.PreviousProducerID, int16(epoch))
	}
	for _, t := range v.Topics {
		for _, index := range t.Partitions {
			st.partitions = append(st.partitions, Partition{t.Topic, index})
		}
	}
	st.partitions = sortedSet(st.partitions)
	// owner is the producer that holds the id once any outstanding markers are written.
	switch owner := st.settled().current; {
	case v.Version < 0 || v.Version > valueVersion:
		return state{}, fmt.Errorf("%w: value version %d", errMalformed, v.Version)
	case st.status < empty || st.status > completeAbort || st.idle() && len(st.partitions) > 0:
		// The status is not one that pawl uses, or there are partitions but no transaction in progress.
		return state{}, fmt.Errorf("%w: state %d with %d partitions", errMalformed, st.status, len(st.partitions))
	case st.current.ID < 0 || st.current.Epoch < 0 || owner.ID < 0 || owner.Epoch > MaxEpoch || !st.prepared() && st.nextID != record.NoProducer:
		// An id or epoch is out of range, or there is a next producer id outside a Prepare state. Only
		// markers may carry an epoch above MaxEpoch, which is why that limit applies to owner.
		return state{}, fmt.Errorf("%w: producer id %d, epoch %d, next id %d", errMalformed, st.current.ID, st.current.Epoch, st.nextID)
	}
	return st, nil
}
