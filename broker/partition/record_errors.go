package partition

import (
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// checkRecords finds a missing key or a timestamp out of range from a summary of the batch. Only then does
// rejectRecords have the records decoded, outside the event loop, so that the response can name the invalid ones.

// maxRecordErrors bounds the records named in one response (KIP-467), whose size would
// otherwise depend on how well the request compresses.
const maxRecordErrors = 1000

var errNullKey = fmt.Errorf("%w: a compacted topic requires a key on every record", wire.ErrInvalidRecord)

// invalidRecordsError says that some records of a batch break their topic's rules.
type invalidRecordsError struct {
	first error // of one such record
	rules job.RecordRules
}

func (e *invalidRecordsError) Error() string { return e.first.Error() }
func (e *invalidRecordsError) Unwrap() error { return e.first }

// recordRules returns a topic's rules at the given time. They allow a timestamp that either the node's clock or the
// cluster time allows. The former may be wrong, and the latter is behind while it ignores a clock's correction, or
// if one of two clocks is slow.
func recordRules(c *metadata.TopicConfig, at EventTime) job.RecordRules {
	clusterTime := at.Wall - at.Skew
	earlier, later := min(at.Wall, clusterTime), max(at.Wall, clusterTime)
	rules := job.RecordRules{RequireKey: c.Compact, MinTimestamp: math.MinInt64, MaxTimestamp: math.MaxInt64}
	if c.TimestampType == metadata.CreateTime {
		// Neither overflows, because the limits and the broker's time are not negative.
		rules.MinTimestamp = earlier - record.Timestamp(c.TimestampBeforeMax)
		rules.MaxTimestamp = later + min(record.Timestamp(c.TimestampAfterMax), math.MaxInt64-max(later, 0))
	}
	return rules
}

// checkRecords checks the summary of a batch's records against the rules.
func checkRecords(rules job.RecordRules, facts record.Facts) error {
	switch {
	case rules.RequireKey && facts.NullKey >= 0: // the index of a record without a key, or -1
		return &invalidRecordsError{errNullKey, rules}
	case !rules.Allows(facts.MinTimestamp):
		return &invalidRecordsError{timestampError(rules, facts.MinTimestamp), rules}
	case !rules.Allows(facts.MaxTimestamp):
		return &invalidRecordsError{timestampError(rules, facts.MaxTimestamp), rules}
	}
	return nil
}

func timestampError(rules job.RecordRules, t record.Timestamp) error {
	if t < rules.MinTimestamp {
		return fmt.Errorf("%w: %d is before %d, the earliest that message.timestamp.before.max.ms allows",
			wire.ErrInvalidTimestamp, t, rules.MinTimestamp)
	}
	return fmt.Errorf("%w: %d is after %d, the latest that message.timestamp.after.max.ms allows",
		wire.ErrInvalidTimestamp, t, rules.MaxTimestamp)
}

// rejectRecords starts a job that finds a batch's invalid records, and then rejects the batch in b.slot, its place in
// the Produce response. As in Kafka, a bad timestamp takes precedence in the partition's error code.
func (h *produceHandler) rejectRecords(b queuedBatch, cause *invalidRecordsError, out *Output) {
	t, r := h.table, b.slot.request
	j := job.FindInvalid{
		Ticket:       h.Events.NewTicket(),
		Batch:        b.Batch,
		PayloadBytes: b.Sizes.PayloadBytes,
		Rules:        cause.rules,
		MaxRecords:   maxRecordErrors,
	}
	// The pin keeps the request's bytes during the job. The memory reservation of a recompressed batch is not kept,
	// because jobs ahead of this one in the queue may be waiting for it.
	r.pins++
	done := func(res job.Result, _ EventTime, out *Output) {
		defer r.unpin(out)
		if r.completed {
			return
		}
		err := cause.first
		if i := slices.IndexFunc(res.Invalid, func(e job.InvalidRecord) bool { return !e.NullKey }); i >= 0 {
			err = timestampError(cause.rules, res.Invalid[i].Timestamp)
		}
		reported := min(len(res.Invalid), maxRecordErrors-r.recordErrors)
		for _, invalid := range res.Invalid[:reported] {
			reason := errNullKey
			if !invalid.NullKey {
				reason = timestampError(cause.rules, invalid.Timestamp)
			}
			r.recordErrors++
			b.slot.entry.ErrorRecords = append(b.slot.entry.ErrorRecords,
				kmsg.ProduceResponseTopicPartitionErrorRecord{RelativeOffset: invalid.Index, ErrorMessage: wire.Message(reason)})
		}
		h.reject(b.slot, err)
		r.tryComplete(out)
	}
	t.batchJobs.add(batchJob{job: j, payloadBytes: j.PayloadBytes, request: r, done: done}, out)
}
