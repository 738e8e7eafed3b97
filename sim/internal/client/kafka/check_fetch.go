package kafka

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage/record"
)

// First versions of Fetch with sessions, and with leader epochs.
const (
	fetchSessions = 7
	fetchEpochs   = 9
)

// noProgress describes a response that blocks a consumer. The first batch must be returned
// whatever its size (KIP-74).
const noProgress = "returns no records although some are available"

// checkFetch checks a Fetch response. Simulated clients fetch one topic per request.
func (s *Session) checkFetch(p *pending, req *kmsg.FetchRequest, resp *kmsg.FetchResponse) {
	// A top-level error is about the fetch session, so only an incremental fetch can get one.
	if resp.ErrorCode != 0 {
		if req.SessionEpoch <= 0 {
			s.violate("Fetch returns a session error for a full fetch")
		}
		return
	}
	a := fetchExchange{req: req, resp: resp}
	if p.fetchSession == nil {
		a.topic, a.asked = req.Topics[0].Topic, req.Topics[0].Partitions
	} else {
		a.topic, a.asked = p.topic, p.fetchSession.asked()
	}
	if wrong := a.problem(); wrong != "" {
		s.violate("Fetch " + wrong)
		return
	}
	// Check each partition's error code against the leader epoch in the request (KIP-320).
	for i := range a.asked {
		ask, code := &a.asked[i], int16(0) // an incremental response omits partitions without an error
		if got := a.of(ask.Partition); got != nil {
			code = got.ErrorCode
		} else if !a.belowMaxBytes() {
			continue // the response was full, so the broker may not have looked at the partition
		}
		requested := ask.CurrentLeaderEpoch
		if resp.Version < fetchEpochs {
			requested = -1
		}
		s.checkEpoch(p, history.Partition{Topic: a.topic, Index: ask.Partition}, requested, code)
	}
	// One early response is allowed, since the node may be shutting down. Another, to a request sent after
	// that one arrived, is a violation. s.earlyFetch is the correlation id of the last request that had been
	// sent when an early response arrived.
	if a.premature(s.k.Now().Sub(p.sent)) {
		if s.earlyFetch > 0 && p.correlation > s.earlyFetch {
			s.violate("Fetch does not wait for records")
		}
		s.earlyFetch = s.correlation
	}
}

// fetchExchange is a Fetch request and its response. asked has all requested partitions, including those
// that an incremental request omits because they are already in the fetch session.
type fetchExchange struct {
	req   *kmsg.FetchRequest
	resp  *kmsg.FetchResponse
	topic string
	asked []kmsg.FetchRequestTopicPartition
}

// of returns a partition of the response, or nil.
func (a *fetchExchange) of(partition int32) *kmsg.FetchResponseTopicPartition {
	for i := range a.resp.Topics {
		for j := range a.resp.Topics[i].Partitions {
			if got := &a.resp.Topics[i].Partitions[j]; got.Partition == partition {
				return got
			}
		}
	}
	return nil
}

// problem returns what is wrong with the response, or "".
func (a *fetchExchange) problem() string {
	var seen []int32
	left, hasRecords := int64(a.req.MaxBytes), false
	for _, t := range a.resp.Topics {
		for i := range t.Partitions {
			got := &t.Partitions[i]
			at := slices.IndexFunc(a.asked, func(p kmsg.FetchRequestTopicPartition) bool { return p.Partition == got.Partition })
			if at < 0 || slices.Contains(seen, got.Partition) {
				return fmt.Sprintf("response does not match the requested partitions; %s-%d", a.topic, got.Partition)
			}
			seen = append(seen, got.Partition)
			if wrong := offsetProblem(&a.asked[at], got, a.resp.Version); wrong != "" {
				return fmt.Sprintf("%s; %s-%d", wrong, a.topic, got.Partition)
			}
			size := int64(len(got.RecordBatches))
			// The records must fit both the partition's limit and what is left of the response's. The only
			// exception is a single batch that is the first in the response (KIP-74).
			if most := min(left, int64(a.asked[at].PartitionMaxBytes)); size > max(most, 0) && (hasRecords || !isSingleBatch(got.RecordBatches)) {
				return fmt.Sprintf("exceeds the size limit; %s-%d has %d bytes, want %d", a.topic, got.Partition, size, most)
			}
			left, hasRecords = left-size, hasRecords || size > 0
		}
	}
	// A response without any records is wrong if some partition has readable records at its fetch offset,
	// and neither an error nor a redirection to another replica.
	for i := range a.asked {
		if got := a.of(a.asked[i].Partition); !hasRecords && got != nil && got.ErrorCode == 0 && got.PreferredReadReplica < 0 && a.asked[i].FetchOffset < a.visibleEnd(got) {
			return noProgress
		}
	}
	if a.full() && len(seen) != len(a.asked) {
		return fmt.Sprintf("omits a requested item; %s has %v", a.topic, seen)
	}
	return ""
}

// visibleEnd returns the offset up to which the request's isolation level may read.
func (a *fetchExchange) visibleEnd(got *kmsg.FetchResponseTopicPartition) int64 {
	if a.req.IsolationLevel == ReadCommitted {
		return got.LastStableOffset
	}
	return got.HighWatermark
}

// bytes returns the size of all records.
func (a *fetchExchange) bytes() (n int) {
	for _, t := range a.resp.Topics {
		for i := range t.Partitions {
			n += len(t.Partitions[i].RecordBatches)
		}
	}
	return n
}

// belowMaxBytes reports whether the response is below its size limit.
func (a *fetchExchange) belowMaxBytes() bool { return a.bytes() < int(a.req.MaxBytes) }

// full reports whether this is a full fetch, whose response must have every partition.
func (a *fetchExchange) full() bool { return a.req.SessionEpoch <= 0 || a.resp.Version < fetchSessions }

// isSingleBatch reports whether the bytes are one batch. Corruption is checked elsewhere.
func isSingleBatch(batches []byte) bool {
	_, rest, err := record.Cut(batches)
	return err != nil || len(rest) == 0
}

// offsetProblem returns what is inconsistent in a partition's offsets, or "". -1 means
// unknown.
func offsetProblem(asked *kmsg.FetchRequestTopicPartition, got *kmsg.FetchResponseTopicPartition, version int16) string {
	start, stable, end := int64(LogStart(version, got.LogStartOffset)), got.LastStableOffset, got.HighWatermark
	switch {
	case got.ErrorCode != 0 && len(got.RecordBatches) > 0:
		return "returns records with an error"
	case got.ErrorCode != 0:
		return ""
	case stable > end || start > end || start > stable && stable >= 0:
		return fmt.Sprintf("returns inconsistent offsets; log start %d, last stable offset %d, high watermark %d", start, stable, end)
	case asked.FetchOffset < start:
		return fmt.Sprintf("accepts an offset below the log start; log start %d, fetch offset %d", start, asked.FetchOffset)
	case len(got.RecordBatches) > 0 && asked.FetchOffset >= end:
		return fmt.Sprintf("returns uncommitted records; high watermark %d, fetch offset %d", end, asked.FetchOffset)
	}
	return ""
}

// premature reports whether an empty response without errors took less than an eighth of
// MaxWaitMillis, which clock drift cannot explain. A non-empty response below MinBytes is
// allowed, because a fetch that reads from disk does not wait for more.
func (a *fetchExchange) premature(took time.Duration) bool {
	for _, t := range a.resp.Topics {
		for i := range t.Partitions {
			if t.Partitions[i].ErrorCode != 0 || t.Partitions[i].PreferredReadReplica >= 0 {
				return false
			}
		}
	}
	return a.bytes() == 0 && min(a.req.MinBytes, a.req.MaxBytes) > 0 && 8*took < time.Duration(a.req.MaxWaitMillis)*time.Millisecond
}
