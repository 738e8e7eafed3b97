package kafka

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	firstFetchVersionWithSessions = 7
	firstFetchVersionWithEpochs   = 9
)

// noProgress describes a response that blocks a consumer. The first batch must be returned
// whatever its size (KIP-74).
const noProgress = "returns no records although some are available"

// checkFetch checks a Fetch response that has arrived on s, a client's connection to one node. s is not the fetch
// session (KIP-227), which is p.fetchSession. Simulated clients fetch one topic per request.
func (s *Session) checkFetch(p *pendingRequest, req *kmsg.FetchRequest, resp *kmsg.FetchResponse) {
	// A top-level error is about the fetch session, so only an incremental fetch can get one.
	if resp.ErrorCode != 0 {
		if req.SessionEpoch <= 0 {
			s.violate("Fetch returns a session error for a full fetch")
		}
		return
	}
	exchange := fetchExchange{req: req, resp: resp, mayBeRemote: s.mayBeRemote}
	if p.fetchSession == nil {
		exchange.topic = req.Topics[0].Topic
		exchange.requested = req.Topics[0].Partitions
	} else {
		exchange.topic = p.topic
		exchange.requested = p.fetchSession.requested()
	}
	if problem := exchange.problem(); problem != "" {
		s.violate("Fetch " + problem)
		return
	}

	s.checkFetchEpochs(p, &exchange)

	// One early response is allowed, since the node may be shutting down. Another, to a request sent after that one
	// arrived, is a violation. Such a request has a correlation id above lastSentAtEarlyFetch, which is 0 until the
	// first early response.
	if exchange.returnedEarly(s.k.Now().Sub(p.sentAt)) {
		if s.lastSentAtEarlyFetch > 0 && p.correlationID > s.lastSentAtEarlyFetch {
			s.violate("Fetch does not wait for records")
		}
		s.lastSentAtEarlyFetch = s.lastCorrelationID
	}
}

// checkFetchEpochs checks each partition's error code against the leader epoch in the request (KIP-320).
func (s *Session) checkFetchEpochs(p *pendingRequest, exchange *fetchExchange) {
	for i := range exchange.requested {
		part := &exchange.requested[i]
		var code int16 // an incremental response omits partitions without an error
		if got := exchange.responseFor(part.Partition); got != nil {
			code = got.ErrorCode
		} else if !exchange.belowMaxBytes() {
			continue // the response was full, so the broker may not have looked at the partition
		}
		requestedEpoch := part.CurrentLeaderEpoch
		if exchange.resp.Version < firstFetchVersionWithEpochs {
			requestedEpoch = -1
		}
		s.checkEpoch(p, history.Partition{Topic: exchange.topic, Index: part.Partition}, requestedEpoch, code)
	}
}

// fetchExchange is a Fetch request and its response.
type fetchExchange struct {
	req   *kmsg.FetchRequest
	resp  *kmsg.FetchResponse
	topic string
	// requested includes the partitions that an incremental request omits because they are already in the
	// fetch session.
	requested   []kmsg.FetchRequestTopicPartition
	mayBeRemote func(history.Partition, record.Offset) bool // see mayAwaitStore; may be nil
}

// mayAwaitStore reports whether a partition may be empty because its records have to come from the object store. The
// only partition of a fetch never may, since that looks like a gap.
func (x *fetchExchange) mayAwaitStore(p *kmsg.FetchRequestTopicPartition) bool {
	return len(x.requested) > 1 && x.mayBeRemote != nil && x.mayBeRemote(history.Partition{Topic: x.topic, Index: p.Partition}, record.Offset(p.FetchOffset))
}

// responseFor returns a partition of the response, or nil.
func (x *fetchExchange) responseFor(partition int32) *kmsg.FetchResponseTopicPartition {
	for i := range x.resp.Topics {
		for j := range x.resp.Topics[i].Partitions {
			if got := &x.resp.Topics[i].Partitions[j]; got.Partition == partition {
				return got
			}
		}
	}
	return nil
}

// problem returns what is wrong with the response, or "".
func (x *fetchExchange) problem() string {
	var seen []int32
	bytesLeft := int64(x.req.MaxBytes)
	hasRecords := false
	for _, t := range x.resp.Topics {
		for i := range t.Partitions {
			got := &t.Partitions[i]
			index := slices.IndexFunc(x.requested, func(p kmsg.FetchRequestTopicPartition) bool { return p.Partition == got.Partition })
			if index < 0 || slices.Contains(seen, got.Partition) {
				return fmt.Sprintf("response does not match the requested partitions; %s-%d", x.topic, got.Partition)
			}
			seen = append(seen, got.Partition)
			if description := offsetProblem(&x.requested[index], got, x.resp.Version); description != "" {
				return fmt.Sprintf("%s; %s-%d", description, x.topic, got.Partition)
			}

			// The records must fit both the partition's limit and what is left of the response's. The only
			// exception is a single batch that is the first in the response (KIP-74).
			size := int64(len(got.RecordBatches))
			limit := min(bytesLeft, int64(x.requested[index].PartitionMaxBytes))
			if size > max(limit, 0) && (hasRecords || !isSingleBatch(got.RecordBatches)) {
				return fmt.Sprintf("exceeds the size limit; %s-%d has %d bytes, want %d", x.topic, got.Partition, size, limit)
			}
			bytesLeft -= size
			hasRecords = hasRecords || size > 0
		}
	}

	if !hasRecords && x.recordsAreAvailable() {
		return noProgress
	}
	if x.isFullFetch() && len(seen) != len(x.requested) {
		return fmt.Sprintf("omits a requested item; %s has %v", x.topic, seen)
	}
	return ""
}

// recordsAreAvailable reports whether some partition must return records from its fetch offset, and has neither an
// error nor a redirection to another replica.
func (x *fetchExchange) recordsAreAvailable() bool {
	for i := range x.requested {
		got := x.responseFor(x.requested[i].Partition)
		served := got != nil && got.ErrorCode == 0 && got.PreferredReadReplica < 0
		if served && x.requested[i].FetchOffset < x.visibleEnd(got) && !x.mayAwaitStore(&x.requested[i]) {
			return true
		}
	}
	return false
}

// visibleEnd returns the offset up to which the request's isolation level may read.
func (x *fetchExchange) visibleEnd(got *kmsg.FetchResponseTopicPartition) int64 {
	if x.req.IsolationLevel == ReadCommitted {
		return got.LastStableOffset
	}
	return got.HighWatermark
}

// recordBytes returns the size of all records.
func (x *fetchExchange) recordBytes() (n int) {
	for _, t := range x.resp.Topics {
		for i := range t.Partitions {
			n += len(t.Partitions[i].RecordBatches)
		}
	}
	return n
}

// belowMaxBytes reports whether the response is below its size limit. A quota lowers that limit.
func (x *fetchExchange) belowMaxBytes() bool {
	return x.recordBytes() < int(x.req.MaxBytes) && x.resp.ThrottleMillis == 0
}

// isFullFetch reports whether this is a full fetch, whose response must have every partition.
func (x *fetchExchange) isFullFetch() bool {
	return x.req.SessionEpoch <= 0 || x.resp.Version < firstFetchVersionWithSessions
}

// isSingleBatch reports whether the bytes are one batch. Corruption is checked elsewhere.
func isSingleBatch(batches []byte) bool {
	_, rest, err := record.Cut(batches)
	return err != nil || len(rest) == 0
}

// offsetProblem returns what is inconsistent in a partition's offsets, or "". -1 means
// unknown.
func offsetProblem(requested *kmsg.FetchRequestTopicPartition, got *kmsg.FetchResponseTopicPartition, version int16) string {
	logStart := int64(LogStart(version, got.LogStartOffset))
	lastStable := got.LastStableOffset
	highWatermark := got.HighWatermark
	switch {
	case got.ErrorCode != 0 && len(got.RecordBatches) > 0:
		return "returns records with an error"
	case got.ErrorCode != 0:
		return ""
	case lastStable > highWatermark || logStart > highWatermark || logStart > lastStable && lastStable >= 0:
		return fmt.Sprintf("returns inconsistent offsets; log start %d, last stable offset %d, high watermark %d",
			logStart, lastStable, highWatermark)
	case requested.FetchOffset < logStart:
		return fmt.Sprintf("accepts an offset below the log start; log start %d, fetch offset %d", logStart, requested.FetchOffset)
	case len(got.RecordBatches) > 0 && requested.FetchOffset >= highWatermark:
		return fmt.Sprintf("returns uncommitted records; high watermark %d, fetch offset %d", highWatermark, requested.FetchOffset)
	}
	return ""
}

// returnedEarly reports whether an empty response without errors took less than an eighth of
// MaxWaitMillis, which clock drift cannot explain. A non-empty response below MinBytes is
// allowed, because a fetch that reads from disk does not wait for more.
func (x *fetchExchange) returnedEarly(elapsed time.Duration) bool {
	for _, t := range x.resp.Topics {
		for i := range t.Partitions {
			if t.Partitions[i].ErrorCode != 0 || t.Partitions[i].PreferredReadReplica >= 0 {
				return false
			}
		}
	}
	wantsRecords := min(x.req.MinBytes, x.req.MaxBytes) > 0
	maxWait := time.Duration(x.req.MaxWaitMillis) * time.Millisecond
	return x.recordBytes() == 0 && wantsRecords && 8*elapsed < maxWait
}
