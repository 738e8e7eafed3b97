// Package schemacheck checks produced records against the schemas that are registered for their topic.
//
// A Check belongs to one batch. Its function runs in a job, off the event loop, and reports the schemas that it lacks.
// The Resolver, a state machine on the event loop, fetches those from the registry, and the job then runs again.
package schemacheck

import (
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/formats"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// A batch may name maxBatchSchemas distinct schemas, which have maxBatchSchemaBytes with their references.
	maxBatchSchemas     = 64
	maxBatchSchemaBytes = 2 * schema.MaxTotalBytes
	// maxRejected is the number of rejected records after which the rest of a batch is not examined.
	maxRejected = 100
	// maxReasonBytes bounds the reason for one record, which may quote the record.
	maxReasonBytes = 400
)

var (
	errTooManySchemas = fmt.Errorf("the batch names more than %d schemas, or %d bytes of them, or %d once parsed; send smaller batches",
		maxBatchSchemas, maxBatchSchemaBytes, formats.MaxParsedBytes)
	errStopWalk = errors.New("enough rejected records")
)

// Check is the state of one batch. It keeps the schemas that it has been given, so a second run lacks none, whatever
// the cache evicts meanwhile.
type Check struct {
	topic        string
	keys, values bool      // which parts of a record are checked
	cached       schemaSet // shared with the cache
	fetched      schemaSet // includes the schemas that are not registered
	lookups      int       // how many schemas the Resolver is still fetching for it

	// Err is set if the registry gave no result for a schema. It says nothing about the batch.
	Err error
}

// Func returns the function of a job.CheckSchemas. It shares no mutable state with c.
func (c *Check) Func() func(payload []byte, count int32) (job.SchemaReport, error) {
	snapshot := Check{topic: c.topic, keys: c.keys, values: c.values, cached: c.cached, fetched: maps.Clone(c.fetched)}
	return snapshot.run
}

func (c *Check) run(payload []byte, count int32) (job.SchemaReport, error) {
	w := walk{Check: c, seen: map[job.SchemaRef]bool{}, parsed: map[job.SchemaRef]formats.Parsed{}}
	err := record.Walk(payload, count, w.visit)
	if errors.Is(err, errStopWalk) {
		err = nil
	}
	return w.report, err
}

// A walk is one pass over the records of a batch.
type walk struct {
	*Check
	seen      map[job.SchemaRef]bool
	textBytes int // of the schemas in seen
	// parsed keeps the schemas, so that none is parsed twice for a batch.
	parsed      map[job.SchemaRef]formats.Parsed
	parsedBytes int
	report      job.SchemaReport
}

func (w *walk) visit(r record.Record) error {
	var reason string
	if w.keys {
		reason = w.checkPart(serde.Key, r.Key, r)
	}
	if w.values && reason == "" {
		reason = w.checkPart(serde.Value, r.Value, r)
	}
	if reason == "" {
		return nil
	}
	reason = strings.Clone(reason[:min(len(reason), maxReasonBytes)])
	w.report.Rejected = append(w.report.Rejected, job.RejectedRecord{Index: r.OffsetDelta, Reason: strings.ToValidUTF8(reason, "?")})
	if len(w.report.Rejected) == maxRejected {
		return errStopWalk
	}
	return nil
}

// checkPart returns why the key or the value of r is rejected. It returns "" if that part is valid, or if its schema
// has yet to be fetched.
func (w *walk) checkPart(part serde.Part, data []byte, r record.Record) string {
	if data == nil {
		return ""
	}
	named, payload, err := serde.Split(data, lastHeader(r, part.Header()))
	if err != nil {
		return fmt.Sprintf("%s: %v", part, err)
	}
	ref := job.SchemaRef{Key: part == serde.Key, ByGUID: named.ByGUID, ID: int32(named.ID), GUID: named.GUID}
	s, err := w.find(ref)
	if s != nil {
		err = w.validate(ref, s, payload)
	}
	if err != nil {
		return fmt.Sprintf("%s: schema %s: %v", part, named, err)
	}
	return ""
}

func (w *walk) validate(ref job.SchemaRef, s *resolved, payload []byte) error {
	if s.rejection != nil {
		return s.rejection
	}
	parsed, ok := w.parsed[ref]
	if !ok && w.parsedBytes <= formats.MaxParsedBytes {
		var err error
		if parsed, err = s.load(); err != nil {
			return err
		}
		w.parsedBytes += parsed.SizeBytes
	}
	if w.parsedBytes > formats.MaxParsedBytes {
		return errTooManySchemas
	}
	w.parsed[ref] = parsed
	return parsed.Validate(payload)
}

// find returns a schema, or nil after it has reported it as missing. It enforces the limits of a batch.
func (w *walk) find(ref job.SchemaRef) (*resolved, error) {
	s := w.cached[ref]
	if s == nil {
		s = w.fetched[ref]
	}
	if w.seen[ref] {
		return s, nil
	}
	if len(w.seen) == maxBatchSchemas || (s != nil && w.textBytes+s.textBytes > maxBatchSchemaBytes) {
		return nil, errTooManySchemas
	}
	w.seen[ref] = true
	if s == nil {
		w.report.Missing = append(w.report.Missing, ref)
	} else {
		w.textBytes += s.textBytes
	}
	return s, nil
}

func lastHeader(r record.Record, name string) (last []byte) {
	for key, value := range r.Headers() {
		if string(key) == name {
			last = value
		}
	}
	return last
}
