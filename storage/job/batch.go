package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// Jobs that work on the records of a produced batch, which the event loop must not
// touch. They need no disk. The batch has passed codec.Validate and is not changed.
type (
	// Recompress makes a copy of Batch in another codec. A copy of more than MaxBytes is
	// discarded. Result.Bytes has the size of the copy in either case.
	Recompress struct {
		Ticket       Ticket
		Batch        record.Batch
		PayloadBytes int // of Batch, decompressed
		Codec        int8
		Level        int
		MaxBytes     int
	}

	// FindInvalid lists the first MaxRecords records of Batch that break Rules.
	FindInvalid struct {
		Ticket       Ticket
		Batch        record.Batch
		PayloadBytes int // of Batch, decompressed
		Rules        RecordRules
		MaxRecords   int
	}
)

// RecordRules are a topic's requirements for each record.
type RecordRules struct {
	RequireKey bool
	// A timestamp other than NoTimestamp must lie between these, inclusive.
	MinTimestamp, MaxTimestamp record.Timestamp
}

// Allows reports whether a record may have the timestamp.
func (r RecordRules) Allows(t record.Timestamp) bool {
	return t == record.NoTimestamp || r.MinTimestamp <= t && t <= r.MaxTimestamp
}

// An InvalidRecord breaks a topic's RecordRules.
type InvalidRecord struct {
	Index     int32 // in its batch
	NullKey   bool  // otherwise the timestamp is at fault
	Timestamp record.Timestamp
}

func (j Recompress) String() string {
	return fmt.Sprintf("recompress ticket=%d from=%s to=%s level=%d", j.Ticket, codec.Name(j.Batch.Codec()), codec.Name(j.Codec), j.Level)
}

func (j FindInvalid) String() string {
	return fmt.Sprintf("find invalid records ticket=%d max=%d", j.Ticket, j.MaxRecords)
}

// run returns the recompressed batch, or nil if it exceeds MaxBytes, and its size. The size of an
// uncompressed result is known beforehand, so an oversized one is never built.
func (j Recompress) run() (record.Batch, int64, error) {
	if size := record.HeaderSize + j.PayloadBytes; j.Codec == codec.None && size > j.MaxBytes {
		return nil, int64(size), nil
	}
	b, err := codec.Recompress(j.Batch, j.Codec, j.Level, j.PayloadBytes)
	if len(b) > j.MaxBytes {
		return nil, int64(len(b)), err
	}
	return b, int64(len(b)), err
}

func (j FindInvalid) run() (invalid []InvalidRecord, err error) {
	err = codec.WithPayload(j.Batch, j.PayloadBytes, func(payload []byte) error {
		return record.Walk(payload, j.Batch.Count(), func(r record.Record) error {
			t := j.Batch.BaseTimestamp() + record.Timestamp(r.TimestampDelta)
			nullKey := j.Rules.RequireKey && r.Key == nil
			if len(invalid) < j.MaxRecords && (nullKey || !j.Rules.Allows(t)) {
				invalid = append(invalid, InvalidRecord{r.OffsetDelta, nullKey, t})
			}
			return nil
		})
	})
	return invalid, err
}
