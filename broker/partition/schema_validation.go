package partition

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/registry/schemacheck"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// schemaValidator checks produced batches against their registered schemas. The batches wait in the recompressor's
// queues, which keep their order.
//
// A job checks the batch with the schemas that are at hand. If it reports that some are missing, the resolver
// fetches them from the registry, and another job repeats the check.
type schemaValidator struct {
	*local.Catalog
	recompressor *recompressor
	batchJobs    *batchJobs
	resolver     *schemacheck.Resolver
	fetching     map[*schemacheck.Check]*schemaValidation // the batches that wait for the registry
}

// A schemaValidation is the check of one queued batch.
type schemaValidation struct {
	partition *local.Partition
	batch     *recompression    // the batch's entry in the queue
	produced  wire.ProduceEntry // the batch as it arrived; a conversion replaces batch.ProduceEntry
	check     *schemacheck.Check
}

// schemaMismatchError lists records of a batch that do not match a registered schema. The list is not empty.
type schemaMismatchError struct{ records []job.RejectedRecord }

func (e *schemaMismatchError) Unwrap() error { return wire.ErrInvalidRecord }
func (e *schemaMismatchError) Error() string {
	return fmt.Sprintf("record %d of the batch failed schema validation: %s", e.records[0].Index, e.records[0].Reason)
}

// addRecordErrors names the records in the response, as far as it has room (KIP-467).
func (e *schemaMismatchError) addRecordErrors(slot produceSlot) {
	reported := min(len(e.records), maxRecordErrors-slot.request.recordErrors)
	slot.request.recordErrors += reported
	for _, r := range e.records[:reported] {
		slot.entry.ErrorRecords = append(slot.entry.ErrorRecords,
			kmsg.ProduceResponseTopicPartitionErrorRecord{RelativeOffset: r.Index, ErrorMessage: &r.Reason})
	}
}

// start begins the validation of a queued batch. Every validation ends with a call of finish.
func (v *schemaValidator) start(p *local.Partition, b *recompression, at EventTime, out *Output) {
	cfg := &p.Topic.Config
	check := v.resolver.NewCheck(p.Topic.ClientName(), cfg.ValidateKeySchema, cfg.ValidateValueSchema, at.Now)
	b.validating = true
	v.batchJobs.add(v.newJob(&schemaValidation{p, b, b.ProduceEntry, check}), out)
}

func (v *schemaValidator) newJob(s *schemaValidation) batchJob {
	j := job.CheckSchemas{
		Ticket:       v.Events.NewTicket(),
		Batch:        s.produced.Batch,
		PayloadBytes: s.produced.Sizes.PayloadBytes,
		Check:        s.check.Func(),
	}
	done := func(res job.Result, at EventTime, out *Output) { v.jobDone(s, res, at, out) }
	return batchJob{job: j, payloadBytes: j.PayloadBytes, request: s.batch.slot.request, done: done}
}

func (v *schemaValidator) jobDone(s *schemaValidation, res job.Result, at EventTime, out *Output) {
	switch {
	case res.Err != nil:
		v.finish(s, res.Err, at, out)
	case v.Events.Draining:
		v.finish(s, errStopping, at, out)
	case s.batch.slot.request.completed:
		v.finish(s, wire.ErrTimedOut, at, out)
	case len(res.Schemas.Missing) > 0:
		var resolved schemacheck.Output
		v.fetching[s.check] = s
		v.resolver.Fetch(s.check, res.Schemas.Missing, at.Now, &resolved)
		v.apply(&resolved, at, out)
	case len(res.Schemas.Rejected) > 0:
		v.finish(s, &schemaMismatchError{res.Schemas.Rejected}, at, out)
	default:
		v.finish(s, nil, at, out)
	}
}

// SchemaResponse takes the registry's response to one of Output.SchemaRequests, or the reason why there is none.
func (t *Table) SchemaResponse(seq uint64, resp kmsg.Response, err error, at EventTime, out *Output) {
	var resolved schemacheck.Output
	t.schemas.resolver.HandleResponse(seq, resp, err, at.Now, &resolved)
	t.schemas.apply(&resolved, at, out)
}

// expire fails the batches whose registry lookups time out at or before limit.
func (v *schemaValidator) expire(limit clock.Instant, at EventTime, out *Output) {
	var resolved schemacheck.Output
	v.resolver.Expire(limit, &resolved)
	v.apply(&resolved, at, out)
}

func (v *schemaValidator) apply(resolved *schemacheck.Output, at EventTime, out *Output) {
	out.SchemaRequests = append(out.SchemaRequests, resolved.Requests...)
	for _, check := range resolved.Ready {
		s := v.fetching[check]
		assert.That(s != nil, "partition: schemas fetched twice")
		delete(v.fetching, check)
		switch {
		case v.Events.Draining:
			v.finish(s, errStopping, at, out)
		case check.Err != nil:
			// NOT_ENOUGH_REPLICAS is used because every producer retries it.
			err := fmt.Errorf("%w: cannot validate the batch, because the schema registry is unavailable: %v",
				wire.ErrNotEnoughReplicas, check.Err)
			v.finish(s, err, at, out)
		default:
			// This job goes first, since it has had its wait, and later batches of its partition wait for it.
			v.batchJobs.addFirst(v.newJob(s), out)
		}
	}
}

// finish ends a validation, which rejects the batch if err is set, and lets the partition's queue advance.
func (v *schemaValidator) finish(s *schemaValidation, err error, at EventTime, out *Output) {
	s.batch.validating = false
	if s.batch.err == nil {
		s.batch.err = err
	}
	v.recompressor.advance(s.partition, at, out)
}
