package transaction

// This file builds, batches and decodes the requests between transaction coordinators and partition
// leaders: WriteTxnMarkers, and AddPartitionsToTxn for verification.

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

// Tagged fields that brokers add to their requests. They are on different structures, so they can have the same
// number.
const (
	// tagDecision, on a marker, carries record.Marker.Decision: the offset after the Prepare record.
	// With it the leader can tell a delayed duplicate from a new marker.
	tagDecision = wire.FirstTag
	// tagTopicID, on a topic, is the sender's id for its name. Without it, brokers that
	// disagree about a re-created topic could leave a transaction open in the new one.
	tagTopicID = wire.FirstTag
)

// topicTags returns the tagged fields that carry the id of the named topic. They are empty if the image
// lacks the topic.
func topicTags(image metadata.Image, name string) (tags kmsg.Tags) {
	if t, ok := image.AnyTopic(name); ok {
		wire.SetTagBytes(&tags, tagTopicID, t.ID[:])
	}
	return tags
}

// partitionExists reports whether the image has partition p. If tags has a topic id, the topic must have that id.
func partitionExists(image metadata.Image, p Partition, tags *kmsg.Tags) bool {
	t, ok := image.AnyTopic(p.Topic)
	id, tagged := wire.GetTagBytes(tags, tagTopicID)
	return ok && p.Index >= 0 && p.Index < t.Partitions && (!tagged || bytes.Equal(id, t.ID[:]))
}

func leaderOf(image metadata.Image, p Partition) (leader metadata.NodeID, exists bool) {
	if t, ok := image.AnyTopic(p.Topic); ok {
		if state, ok := image.Partition(t.ID, p.Index); ok {
			return state.Leader, true
		}
	}
	return metadata.NoNode, false
}

// partitionOfKey returns the partition of a coordinator's topic that holds a key, or false
// if the topic does not exist.
func partitionOfKey(image metadata.Image, topic, key string) (Partition, bool) {
	t, ok := image.Topic(topic)
	if !ok {
		return Partition{}, false
	}
	// GroupPartition is Kafka's hash for any coordinator key, including transactional ids.
	return Partition{topic, metadata.GroupPartition(key, t.Partitions)}, true
}

// peerVersion returns the version of an API that brokers use among themselves.
func peerVersion(key kmsg.Key) int16 { return api.Lookup(key.Int16()).Peer.Version }

var errNoResult = errors.New("partition missing from the response")

// partitionResults is the outcome of a call for each of its partitions.
type partitionResults struct {
	err   error               // of the whole call
	codes map[Partition]int16 // the error codes in the response
}

// errorFor returns the outcome for p, which is nil for a success. A partition that the response lacks has failed.
func (r partitionResults) errorFor(p Partition) error {
	if code, ok := r.codes[p]; ok {
		return wire.ErrorOf(code)
	}
	return cmp.Or(r.err, errNoResult)
}

// markerRequest returns the request that ends a transaction in the given partitions. e is the state of its
// transactional id. That must be PrepareCommit or PrepareAbort, so that e.offset is the offset of the Prepare record
// in __transaction_state.
func (s *shard) markerRequest(e *entry, partitions []Partition) *kmsg.WriteTxnMarkersRequest {
	m := kmsg.WriteTxnMarkersRequestMarker{
		ProducerID: int64(e.current.ID), ProducerEpoch: int16(e.current.Epoch), Committed: e.status == prepareCommit,
		CoordinatorEpoch: int32(s.epoch), TransactionVersion: int8(e.version),
	}
	wire.SetTag(&m.UnknownTags, tagDecision, int64(e.offset)+1)
	for topic, indexes := range byTopic(partitions) {
		m.Topics = append(m.Topics, kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: topic, Partitions: indexes, UnknownTags: topicTags(s.image, topic)})
	}
	return &kmsg.WriteTxnMarkersRequest{Version: peerVersion(kmsg.WriteTxnMarkers), Markers: []kmsg.WriteTxnMarkersRequestMarker{m}}
}

// markerResults decodes the response to one markerRequest. resp is nil if the call failed with err.
func markerResults(resp kmsg.Response, err error) partitionResults {
	r := partitionResults{err, map[Partition]int16{}}
	if resp, ok := resp.(*kmsg.WriteTxnMarkersResponse); ok && len(resp.Markers) == 1 {
		for _, t := range resp.Markers[0].Topics {
			for _, p := range t.Partitions {
				r.codes[Partition{t.Topic, p.Partition}] = p.ErrorCode
			}
		}
	}
	return r
}

// batchKey returns the Call.BatchKey of a request that waits for the given partitions.
func batchKey(partitions ...Partition) string {
	var key []byte
	for _, p := range partitions {
		key = append(append(key, p.Topic...), ':')
		key = binary.BigEndian.AppendUint32(key, uint32(p.Index))
	}
	return string(key)
}

// markerBatcher combines WriteTxnMarkers requests of one marker each.
type markerBatcher struct{}

func (markerBatcher) Combine(requests []kmsg.Request) kmsg.Request {
	all := &kmsg.WriteTxnMarkersRequest{Version: requests[0].GetVersion()}
	for _, r := range requests {
		all.Markers = append(all.Markers, r.(*kmsg.WriteTxnMarkersRequest).Markers...)
	}
	return all
}

func (markerBatcher) Separate(resp kmsg.Response) (parts []kmsg.Response) {
	for one := range slices.Chunk(resp.(*kmsg.WriteTxnMarkersResponse).Markers, 1) {
		parts = append(parts, &kmsg.WriteTxnMarkersResponse{Markers: one})
	}
	return parts
}

// verifyRequest returns the request by which a partition leader asks the coordinator whether partitions are
// in the transaction txn. With txn.Add, it asks the coordinator to add them.
func verifyRequest(image metadata.Image, txn TxnRef, partitions []Partition) *kmsg.AddPartitionsToTxnRequest {
	t := kmsg.AddPartitionsToTxnRequestTransaction{
		TransactionalID: txn.TransactionalID, ProducerID: int64(txn.Producer.ID), ProducerEpoch: int16(txn.Producer.Epoch), VerifyOnly: !txn.Add,
	}
	for topic, indexes := range byTopic(partitions) {
		t.Topics = append(t.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: topic, Partitions: indexes, UnknownTags: topicTags(image, topic)})
	}
	return &kmsg.AddPartitionsToTxnRequest{Version: peerVersion(kmsg.AddPartitionsToTxn), Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{t}}
}

// verifyResults decodes the response to one verifyRequest. resp is nil if the call failed with err.
func verifyResults(resp kmsg.Response, err error) partitionResults {
	r := partitionResults{err, map[Partition]int16{}}
	if resp, ok := resp.(*kmsg.AddPartitionsToTxnResponse); ok && len(resp.Transactions) == 1 {
		for _, t := range resp.Transactions[0].Topics {
			for _, p := range t.Partitions {
				r.codes[Partition{t.Topic, p.Partition}] = p.ErrorCode
			}
		}
	}
	return r
}

// verifyBatcher combines AddPartitionsToTxn requests of one transaction each.
type verifyBatcher struct{}

func (verifyBatcher) Combine(requests []kmsg.Request) kmsg.Request {
	all := &kmsg.AddPartitionsToTxnRequest{Version: requests[0].GetVersion()}
	for _, r := range requests {
		all.Transactions = append(all.Transactions, r.(*kmsg.AddPartitionsToTxnRequest).Transactions...)
	}
	return all
}

func (verifyBatcher) Separate(resp kmsg.Response) (parts []kmsg.Response) {
	for one := range slices.Chunk(resp.(*kmsg.AddPartitionsToTxnResponse).Transactions, 1) {
		parts = append(parts, &kmsg.AddPartitionsToTxnResponse{Transactions: one})
	}
	return parts
}
