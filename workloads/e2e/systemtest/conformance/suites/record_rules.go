package suites

import (
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This file lists the known differences between Kafka's and pawl's responses to the same produce, fetch and transaction
// requests. A rule accepts a difference in the response field Field if the two values are Kafka and Pawl, where an
// omitted one matches anything, and if When holds. Diverges ends the sequence of requests, because the brokers' states
// now differ. Every rule must match in a full run, unless it is Rare.
//
// Each table of rules is followed by its predicates. The reason for a difference is in docs/reference/compatibility.md, under the
// rule's name. A difference that shows in several fields has several rules with one name.

// Paths of response fields, and an error name, that several rules use.
const (
	produceCode    = "Produce.Topics.Partitions.ErrorCode"
	fetchPartition = "Fetch.Topics.Partitions."
	listedOffset   = "ListOffsets.Topics.Partitions."
	txnCommitCode  = "TxnOffsetCommit.Topics.Partitions.ErrorCode"
	markerCode     = "WriteTxnMarkers.Markers.Topics.Partitions.ErrorCode"
	serverError    = "UNKNOWN_SERVER_ERROR"
)

var produceRules = []d.Rule{
	{Name: "old-produce", Field: "Produce", Kafka: d.Closed, When: func(diff d.Difference) bool { return diff.Request.GetVersion() < 3 }},
	{Name: "malformed-batch", Field: produceCode, Kafka: serverError, Pawl: "INVALID_RECORD"},
	{Name: "malformed-batch", Field: produceCode, Kafka: serverError, Pawl: "UNSUPPORTED_COMPRESSION_TYPE"},
	{Name: "malformed-batch", Field: produceCode, Kafka: "CORRUPT_MESSAGE", Pawl: "INVALID_RECORD",
		When: anyBatchMatches(func(b record.Batch, _ []byte) bool { return b.Magic() != 2 })},
	{Name: "strict-batches", Field: produceCode, When: anyBatchMatches(isIrregular), Diverges: true},
	{Name: "strict-batches", Field: "Produce.Topics.Partitions.ErrorRecords", Pawl: d.Absent, When: anyBatchMatches(isIrregular)},
	{Name: "duplicate-timestamp", Field: "Produce.Topics.Partitions.LogAppendTime", Pawl: `"-1"`,
		When: func(diff d.Difference) bool { return isResend(diff) && diff.Kafka != `"now"` }},
	{Name: "old-duplicate", Field: produceCode, Pawl: "NONE", When: isResend},
	{Name: "first-sequence", Field: produceCode, Kafka: "NONE", Pawl: "OUT_OF_ORDER_SEQUENCE_NUMBER", Diverges: true, Rare: true,
		When: anyBatchMatches(func(b record.Batch, _ []byte) bool { return b.BaseSequence() > 0 })},
	{Name: "last-timestamp", Field: "DescribeProducers.Topics.Partitions.ActiveProducers.LastTimestamp", Pawl: `"now"`},
	{Name: "repeated-partition", Field: "DescribeProducers.Topics.Partitions.ErrorCode", Kafka: "NONE", Pawl: "INVALID_REQUEST"},
}

// isResend matches a Produce that repeats an acknowledged batch. A rule sees only one request, so the suite
// signals that history by giving the request a special timeout.
func isResend(diff d.Difference) bool {
	return diff.Request.(*kmsg.ProduceRequest).TimeoutMillis == resendTimeoutMillis
}

// anyBatchMatches matches a Produce request if matches returns true for the first batch of any partition. rest
// is the partition's data after that batch.
func anyBatchMatches(matches func(b record.Batch, rest []byte) bool) func(d.Difference) bool {
	return func(diff d.Difference) bool {
		for _, t := range diff.Request.(*kmsg.ProduceRequest).Topics {
			for _, p := range t.Partitions {
				if b, rest, err := record.Peek(slices.Clone(p.Records)); err == nil && matches(b, rest) {
					return true
				}
			}
		}
		return false
	}
}

// isIrregular reports whether a batch has a fault that pawl rejects and Kafka ignores or repairs: trailing
// bytes that are too few for another batch, an attribute that only a broker should set, inconsistent
// producer fields, or offset deltas that are not consecutive.
func isIrregular(b record.Batch, rest []byte) bool {
	_, _, err := codec.Validate(b, 1<<20)
	hasTrailingBytes := len(rest) > 0 && len(rest) < record.HeaderSize
	hasBrokerAttribute := b.LogAppendTime() || b.DeleteHorizon()
	hasBadOffsetDelta := err != nil && strings.Contains(err.Error(), ": offset delta")
	return hasTrailingBytes || hasBrokerAttribute || errors.Is(err, codec.ErrProducer) || hasBadOffsetDelta
}

var fetchRules = []d.Rule{
	{Name: "invalid-read-limits", Field: "Fetch.ErrorCode", Kafka: serverError, When: hasInvalidReadLimit},
	{Name: "invalid-read-limits", Field: fetchPartition + "ErrorCode", Kafka: serverError, When: hasInvalidReadLimit},
	{Name: "invalid-read-limits", Field: fetchPartition + "RecordBatches", When: hasInvalidReadLimit},
	{Name: "zero-topic-id", Field: "Fetch.ErrorCode", Kafka: serverError, When: fetchesZeroTopicID, Diverges: true},
	{Name: "aborted-list", Field: fetchPartition + "AbortedTransactions", Kafka: "null", Pawl: "[]"},
	{Name: "aborted-list", Field: fetchPartition + "AbortedTransactions", Pawl: d.Absent, When: abortsAboveLastStable},
	{Name: "invalid-read-limits", Field: listedOffset + "ErrorCode", Kafka: serverError, When: hasInvalidReadLimit},
	{Name: "invalid-read-limits", Field: "ListOffsets.Topics", When: hasInvalidReadLimit},
	{Name: "invalid-read-limits", Field: "ListOffsets.Topics.Partitions", When: hasInvalidReadLimit},
	{Name: "out-of-range-offsets", Field: fetchPartition + "HighWatermark", Kafka: "-1"},
	{Name: "out-of-range-offsets", Field: fetchPartition + "LastStableOffset", Kafka: "-1"},
	{Name: "out-of-range-offsets", Field: fetchPartition + "LogStartOffset", Kafka: "-1"},
	{Name: "deleted-max-timestamp", Field: listedOffset + "Offset", When: findsDeletedMaxTimestamp},
	{Name: "deleted-max-timestamp", Field: listedOffset + "Timestamp", When: findsDeletedMaxTimestamp},
	{Name: "deleted-max-timestamp", Field: listedOffset + "LeaderEpoch", When: findsDeletedMaxTimestamp},
	{Name: "marker-header", Field: fetchPartition + "RecordBatches.MarkerHeaders", Kafka: "0", Pawl: "1"},
}

// hasInvalidReadLimit matches a request with a negative byte limit, or an isolation level other than 0
// and 1.
func hasInvalidReadLimit(diff d.Difference) bool {
	if req, ok := diff.Request.(*kmsg.ListOffsetsRequest); ok {
		return isInvalidIsolation(req.IsolationLevel)
	}
	req := diff.Request.(*kmsg.FetchRequest)
	return isInvalidIsolation(req.IsolationLevel) || req.MaxBytes < 0 || slices.ContainsFunc(req.Topics, func(t kmsg.FetchRequestTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.FetchRequestTopicPartition) bool { return p.PartitionMaxBytes < 0 })
	})
}

func isInvalidIsolation(level int8) bool { return level != 0 && level != 1 }

// fetchesZeroTopicID matches a Fetch that uses topic ids and involves the zero id. It also checks the
// response, because the id may have entered the fetch session with an earlier request.
func fetchesZeroTopicID(diff d.Difference) bool {
	req := diff.Request.(*kmsg.FetchRequest)
	resp := diff.PawlResponse.(*kmsg.FetchResponse)
	return req.Version >= 13 &&
		(slices.ContainsFunc(resp.Topics, func(t kmsg.FetchResponseTopic) bool { return t.TopicID == [16]byte{} }) ||
			slices.ContainsFunc(req.Topics, func(t kmsg.FetchRequestTopic) bool { return t.TopicID == [16]byte{} }) ||
			slices.ContainsFunc(req.ForgottenTopics, func(t kmsg.FetchRequestForgottenTopic) bool { return t.TopicID == [16]byte{} }))
}

// abortsAboveLastStable matches an entry of Kafka's AbortedTransactions that starts at or above the last
// stable offset, so that the response has none of its records. diff.Kafka is the formatted entry.
func abortsAboveLastStable(diff d.Difference) bool {
	for _, t := range diff.KafkaResponse.(*kmsg.FetchResponse).Topics {
		for _, p := range t.Partitions {
			for _, a := range p.AbortedTransactions {
				if a.FirstOffset >= p.LastStableOffset && d.Format(a) == diff.Kafka {
					return true
				}
			}
		}
	}
	return false
}

// findsDeletedMaxTimestamp matches lookups of the greatest timestamp (-3) in topic "b", from which the
// suite deletes records.
func findsDeletedMaxTimestamp(diff d.Difference) bool {
	return diff.HasKey("-b") && slices.ContainsFunc(diff.Request.(*kmsg.ListOffsetsRequest).Topics, func(t kmsg.ListOffsetsRequestTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.ListOffsetsRequestTopicPartition) bool { return p.Timestamp == -3 })
	})
}

var transactionRules = []d.Rule{
	{Name: "init-during-transaction", Field: "InitProducerID.ErrorCode", Kafka: "CONCURRENT_TRANSACTIONS", Diverges: true},
	{Name: "abortable-by-version", Field: produceCode, Kafka: "TRANSACTION_ABORTABLE", Pawl: "INVALID_TXN_STATE",
		When: versionInRange(3, 10)},
	{Name: "abortable-by-version", Field: produceCode, Kafka: "INVALID_TXN_STATE", Pawl: "TRANSACTION_ABORTABLE",
		When: versionInRange(11, 11)},
	{Name: "abortable-by-version", Field: txnCommitCode, Kafka: "TRANSACTION_ABORTABLE", Pawl: "INVALID_TXN_STATE",
		When: versionInRange(0, 3)},
	{Name: "abortable-by-version", Field: txnCommitCode, Kafka: "INVALID_TXN_STATE", Pawl: "TRANSACTION_ABORTABLE",
		When: versionInRange(4, 4)},
	// The suite sets this timeout on a batch that has the expected sequence number, if the producer has
	// earlier sent the partition a number that was too low. Kafka may remember that one, and reject this
	// batch.
	{Name: "unverified-sequence", Field: produceCode, Kafka: "OUT_OF_ORDER_SEQUENCE_NUMBER", Pawl: "NONE", Diverges: true, Rare: true,
		When: func(diff d.Difference) bool {
			return diff.Request.(*kmsg.ProduceRequest).TimeoutMillis == afterRewindTimeoutMillis
		}},
	{Name: "group-without-offsets", Field: txnCommitCode, Kafka: "UNKNOWN_MEMBER_ID", Pawl: "ILLEGAL_GENERATION"},
	{Name: "group-without-offsets", Field: txnCommitCode, Kafka: "UNKNOWN_MEMBER_ID", Pawl: "GROUP_ID_NOT_FOUND"},
	{Name: "client-markers", Field: markerCode, Pawl: "CLUSTER_AUTHORIZATION_FAILED", Diverges: true},
	// The suite also sends markers with the coordinator epochs 5 and -1. Kafka stores the request's epoch,
	// while pawl keeps the partition's.
	{Name: "client-markers", Field: fetchPartition + "RecordBatches.CoordinatorEpoch", Kafka: "5", Diverges: true},
	{Name: "client-markers", Field: fetchPartition + "RecordBatches.CoordinatorEpoch", Pawl: "-1", Diverges: true},
	{Name: "client-markers", Field: markerCode, Pawl: "INVALID_REQUEST", Diverges: true},
}

// versionInRange matches the request versions from first to last, inclusive.
func versionInRange(first, last int16) func(d.Difference) bool {
	return func(diff d.Difference) bool {
		return first <= diff.Request.GetVersion() && diff.Request.GetVersion() <= last
	}
}
