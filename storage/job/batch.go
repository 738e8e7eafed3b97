package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/internal/jobfield"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// Jobs that work on the records of a produced batch, which the event loop must not
// touch. They need no disk. The batch has passed codec.Validate and is not changed.

// Recompress makes a copy of Batch in another codec. A copy of more than MaxBytes is
// discarded. Result.Bytes has the size of the copy in either case.
type Recompress struct {
	Ticket       Ticket
	Batch        record.Batch
	PayloadBytes int // of Batch, decompressed
	Codec        int8
	Level        int
	MaxBytes     int
}

func (Recompress) Queue() QueueKind { return Reads }
func (j Recompress) String() string {
	return fmt.Sprintf("recompress ticket=%d from=%s to=%s level=%d", j.Ticket, codec.Name(j.Batch.Codec()), codec.Name(j.Codec), j.Level)
}
func (j Recompress) spec() spec { return spec{ticket: j.Ticket, sets: jobfield.Bytes | jobfield.Batch} }
func (j Recompress) run(_ *Holder, r *Result) {
	// The size of an uncompressed result is known beforehand, so an oversized one is never built.
	if size := record.HeaderSize + j.PayloadBytes; j.Codec == codec.None && size > j.MaxBytes {
		r.Bytes = int64(size)
		return
	}
	r.Batch, r.Err = codec.Recompress(j.Batch, j.Codec, j.Level, j.PayloadBytes)
	r.Bytes = int64(len(r.Batch))
	if len(r.Batch) > j.MaxBytes {
		r.Batch = nil
	}
}

// FindInvalid lists the first MaxRecords records of Batch that break Rules.
type FindInvalid struct {
	Ticket       Ticket
	Batch        record.Batch
	PayloadBytes int // of Batch, decompressed
	Rules        RecordRules
	MaxRecords   int
}

func (FindInvalid) Queue() QueueKind { return Reads }
func (j FindInvalid) String() string {
	return fmt.Sprintf("find invalid records ticket=%d max=%d", j.Ticket, j.MaxRecords)
}
func (j FindInvalid) spec() spec { return spec{ticket: j.Ticket, sets: jobfield.Invalid} }
func (j FindInvalid) run(_ *Holder, r *Result) {
	r.Err = codec.WithPayload(j.Batch, j.PayloadBytes, func(payload []byte) error {
		return record.Walk(payload, j.Batch.Count(), func(rec record.Record) error {
			t := j.Batch.BaseTimestamp() + record.Timestamp(rec.TimestampDelta)
			nullKey := j.Rules.RequireKey && rec.Key == nil
			if len(r.Invalid) < j.MaxRecords && (nullKey || !j.Rules.Allows(t)) {
				r.Invalid = append(r.Invalid, InvalidRecord{rec.OffsetDelta, nullKey, t})
			}
			return nil
		})
	})
}

// CheckSchemas checks the records of a produced batch against their schemas. The batch has passed codec.Validate.
type CheckSchemas struct {
	Ticket       Ticket
	Batch        record.Batch
	PayloadBytes int // of Batch, decompressed
	// Check runs off the event loop, on the count decompressed records in payload. It must not keep payload.
	Check func(payload []byte, count int32) (SchemaReport, error)
}

func (CheckSchemas) Queue() QueueKind { return Reads }
func (j CheckSchemas) String() string { return fmt.Sprintf("check schemas ticket=%d", j.Ticket) }
func (j CheckSchemas) spec() spec     { return spec{ticket: j.Ticket, sets: jobfield.Schemas} }
func (j CheckSchemas) run(_ *Holder, r *Result) {
	var report SchemaReport
	r.Err = codec.WithPayload(j.Batch, j.PayloadBytes, func(payload []byte) (err error) {
		report, err = j.Check(payload, j.Batch.Count())
		return err
	})
	if r.Err == nil {
		r.Schemas = &report
	}
}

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

// A SchemaReport is the result of CheckSchemas. The batch is valid if both lists are empty.
type SchemaReport struct {
	// Missing has the schemas that the job was not given. The records that name them are unchecked.
	Missing  []SchemaRef
	Rejected []RejectedRecord
}

// A SchemaRef is the schema that a record names for its key or its value.
type SchemaRef struct {
	Key    bool
	ByGUID bool // GUID identifies it, and not ID
	ID     int32
	GUID   [16]byte
}

// A RejectedRecord does not match a registered schema.
type RejectedRecord struct {
	Index  int32 // in its batch
	Reason string
}
