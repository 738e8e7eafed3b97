package transaction

// This file encodes and decodes the records of __transaction_state.

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Records are Kafka's TransactionLogKey version 0 and TransactionLogValue version 1.
//
// The previous epoch is the producer's epoch before the last bump, with which it may retry the request that caused the
// bump. Kafka keeps it in memory only, and so fences a producer whose retry spans a coordinator change. Here it is a
// tagged field, which other readers ignore.
const (
	keyVersion       = 0
	valueVersion     = 1
	tagPreviousEpoch = wire.FirstTag
	tagLossEpoch     = wire.FirstTag + 1
	tagTopicIDs      = wire.FirstTag // on a topic: its state.topicIDs, concatenated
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
	value := kmsg.TxnMetadataValue{
		Version: valueVersion, State: st.status, ClientTransactionVersion: st.version, TimeoutMillis: st.timeoutMillis,
		ProducerID: int64(st.current.ID), ProducerEpoch: int16(st.current.Epoch),
		PreviousProducerID: int64(st.previous.ID), NextProducerID: int64(st.nextID), NextProducerEpoch: int16(noEpoch),
		StartTimestamp: int64(st.startedAt), LastUpdateTimestamp: int64(st.updatedAt),
	}
	if st.status != empty { // Kafka's reader allows a null topic list only in the Empty state
		value.Topics = []kmsg.TxnMetadataValueTopic{}
	}
	for topic, indexes := range byTopic(st.partitions) {
		t := kmsg.TxnMetadataValueTopic{Topic: topic, Partitions: indexes}
		var ids []byte
		for _, id := range st.topicIDs[topic] {
			ids = append(ids, id[:]...)
		}
		if ids != nil {
			wire.SetTagBytes(&t.UnknownTags, tagTopicIDs, ids)
		}
		value.Topics = append(value.Topics, t)
	}
	if st.previous.Epoch != noEpoch {
		wire.SetTag(&value.UnknownTags, tagPreviousEpoch, int64(st.previous.Epoch))
	}
	if st.lossEpoch != 0 {
		wire.SetTag(&value.UnknownTags, tagLossEpoch, int64(st.lossEpoch))
	}
	return value.AppendTo(make([]byte, 0, 128))
}

// decodeState decodes the value of a record, and rejects a state that the coordinator could not have
// written.
func decodeState(b []byte) (state, error) {
	var value kmsg.TxnMetadataValue
	if err := value.ReadFrom(b); err != nil {
		return state{}, fmt.Errorf("%w: value: %w", errMalformed, err)
	}
	st := state{
		status: value.State, version: value.ClientTransactionVersion, timeoutMillis: value.TimeoutMillis,
		current: producerOf(value.ProducerID, value.ProducerEpoch), previous: noProducer, nextID: record.ProducerID(value.NextProducerID),
		startedAt: record.Timestamp(value.StartTimestamp), updatedAt: record.Timestamp(value.LastUpdateTimestamp),
	}
	if epoch, ok := wire.GetTag(&value.UnknownTags, tagPreviousEpoch); ok && int16(epoch) >= 0 {
		st.previous = producerOf(value.PreviousProducerID, int16(epoch))
	}
	if epoch, ok := wire.GetTag(&value.UnknownTags, tagLossEpoch); ok {
		st.lossEpoch = record.LeaderEpoch(epoch)
	}
	for _, t := range value.Topics {
		for _, index := range t.Partitions {
			st.partitions = append(st.partitions, Partition{t.Topic, index})
		}
		const idBytes = len(metadata.TopicID{})
		for ids, _ := wire.GetTagBytes(&t.UnknownTags, tagTopicIDs); len(ids) >= idBytes && len(t.Partitions) > 0; ids = ids[idBytes:] {
			if st.topicIDs == nil {
				st.topicIDs = map[string][]metadata.TopicID{}
			}
			st.topicIDs[t.Topic] = append(st.topicIDs[t.Topic], metadata.TopicID(ids))
		}
	}
	st.partitions = sortedSet(st.partitions)

	// In a Prepare state, st.current is the producer of the transaction markers, whose epoch may exceed MaxEpoch. If
	// its epochs are exhausted, st.nextID replaces it once the markers are written. So the limit is checked on the
	// producer that owns the transactional id after that.
	owner := st.afterMarkers().current
	invalidProducer := st.current.ID < 0 || st.current.Epoch < 0 || owner.ID < 0 || owner.Epoch > MaxEpoch
	unexpectedNextID := !st.isPrepared() && st.nextID != record.NoProducer
	unknownStatus := st.status < empty || st.status > completeAbort
	unexpectedPartitions := st.isIdle() && len(st.partitions) > 0
	switch {
	case value.Version < 0 || value.Version > valueVersion:
		return state{}, fmt.Errorf("%w: value version %d", errMalformed, value.Version)
	case unknownStatus || unexpectedPartitions:
		return state{}, fmt.Errorf("%w: state %d with %d partitions", errMalformed, st.status, len(st.partitions))
	case invalidProducer || unexpectedNextID:
		return state{}, fmt.Errorf("%w: producer id %d, epoch %d, next id %d", errMalformed, st.current.ID, st.current.Epoch, st.nextID)
	}
	return st, nil
}
