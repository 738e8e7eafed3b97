package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// CheckSchemas checks the records of a produced batch against their schemas. The batch has passed codec.Validate.
type CheckSchemas struct {
	Ticket       Ticket
	Batch        record.Batch
	PayloadBytes int // of Batch, decompressed
	// Check runs off the event loop, on the count decompressed records in payload. It must not keep payload.
	Check func(payload []byte, count int32) (SchemaReport, error)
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

func (j CheckSchemas) String() string { return fmt.Sprintf("check schemas ticket=%d", j.Ticket) }

func (j CheckSchemas) run() (*SchemaReport, error) {
	var report SchemaReport
	err := codec.WithPayload(j.Batch, j.PayloadBytes, func(payload []byte) (err error) {
		report, err = j.Check(payload, j.Batch.Count())
		return err
	})
	if err != nil {
		return nil, err
	}
	return &report, nil
}
