package partition

import (
	"cmp"
	"fmt"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

var errStopping = fmt.Errorf("%w: the broker is stopping", replica.ErrNotLeader)

// recompressor converts produced batches to their topic's compression.type. Its queues also hold the
// batches that schemaValidator is checking.
//
// A batch passes through these queues before any check of producer state, so for idempotence and transactions the
// wait is like a delay in the network. Conversions run as jobs, which finish in any order. A partition's batches
// still leave its queue in the order of their arrival, including those that needed no job.
type recompressor struct {
	*local.Catalog
	produces  *produceHandler
	schemas   *schemaValidator
	batchJobs *batchJobs
	queues    map[*local.Partition][]*recompression // by arrival; an empty queue is deleted
}

// A recompression is a batch in a partition's queue.
type recompression struct {
	queuedBatch
	running    bool  // the job that converts it has no result yet
	validating bool  // schemaValidator has no result yet
	err        error // why the batch is rejected
}

// storedCodec returns the codec in which a topic stores b.
func storedCodec(c *metadata.TopicConfig, b record.Batch) int8 {
	switch c.CompressionType {
	case "producer", "":
		return b.Codec()
	case "uncompressed":
		return codec.None
	}
	id, err := codec.Parse(c.CompressionType)
	assert.That(err == nil, "partition: compression.type was not validated")
	return id
}

// enqueue queues a produced batch if it needs another codec or schema validation, or if earlier batches of its
// partition are queued. Otherwise it returns false, and the caller goes on with the batch.
func (rc *recompressor) enqueue(p *local.Partition, slot produceSlot, data wire.ProduceEntry, at EventTime, out *Output) bool {
	cfg, r := &p.Topic.Config, slot.request
	target := storedCodec(cfg, data.Batch)
	convert := target != data.Batch.Codec()
	checkSchemas := cfg.ValidateKeySchema || cfg.ValidateValueSchema
	needsJob := convert || checkSchemas
	hasQueue := len(rc.queues) > 0 && rc.queues[p] != nil
	if r.internal || (!needsJob && !hasQueue) {
		return false
	}
	b := &recompression{queuedBatch: queuedBatch{slot, data}}
	rc.queues[p] = append(rc.queues[p], b)
	r.pins++ // keeps the request's bytes until advance is done with the batch
	switch {
	case !needsJob:
		assert.Reached("partition: batch queued behind a recompression")
	case rc.Events.Draining:
		b.err = errStopping
	default:
		// Validate first, so that no job is spent on a batch that would be rejected anyway.
		b.err = rc.produces.validate(p, r, data, at)
		b.running = convert && b.err == nil
	}
	if checkSchemas && b.err == nil {
		rc.schemas.start(p, b, at, out)
	}
	if b.running {
		rc.startJob(p, b, data, target, out)
	} else {
		rc.advance(p, at, out)
	}
	return true
}

// startJob queues the job that converts data, the batch of b, to the target codec.
func (rc *recompressor) startJob(p *local.Partition, b *recompression, data wire.ProduceEntry, target int8, out *Output) {
	cfg := &p.Topic.Config
	j := job.Recompress{
		Ticket: rc.Events.NewTicket(), Batch: data.Batch, PayloadBytes: data.Sizes.PayloadBytes,
		Codec: target, Level: int(cfg.CompressionLevel), MaxBytes: int(cfg.MaxMessageBytes),
	}
	// Reserve memory for the output, estimated as the uncompressed size. Incompressible records grow
	// slightly, so finish corrects the reservation.
	b.slot.memory = &reservation{bytes: int64(min(record.HeaderSize+j.PayloadBytes, j.MaxBytes)), users: 1}
	done := func(res job.Result, at EventTime, out *Output) {
		rc.finish(b, j, res)
		rc.advance(p, at, out)
	}
	rc.batchJobs.add(batchJob{job: j, payloadBytes: j.PayloadBytes, request: b.slot.request, memory: b.slot.memory, done: done}, out)
}

func (rc *recompressor) finish(b *recompression, j job.Recompress, res job.Result) {
	rc.batchJobs.shrink(b.slot.memory, int64(len(res.Batch)))
	b.running = false
	switch {
	case res.Err != nil:
		b.err = res.Err
	// The job returns no batch if its output exceeds j.MaxBytes.
	case res.Batch == nil:
		b.err = fmt.Errorf("%w: batch of %d bytes after conversion to the topic's compression.type, max.message.bytes is %d",
			wire.ErrMessageTooLarge, res.Bytes, j.MaxBytes)
	default:
		assert.Reached("partition: batch recompressed")
		// max.decompressed.message.bytes applies to the batch as the producer compressed it, and has been
		// checked. A size of 0 passes the check when the converted batch is validated.
		b.Batch = res.Batch
		b.Sizes.MaxRecordBytes = 0
	}
}

// advance appends or rejects the batches at the head of a partition's queue, up to the first that is still
// being converted or validated.
func (rc *recompressor) advance(p *local.Partition, at EventTime, out *Output) {
	h := rc.produces
	for {
		queue := rc.queues[p]
		if len(queue) == 0 || queue[0].running || queue[0].validating {
			return
		}
		b := queue[0]
		queue[0] = nil
		if len(queue) > 1 {
			rc.queues[p] = queue[1:]
		} else {
			delete(rc.queues, p)
		}
		if rc.Events.Draining {
			b.err = cmp.Or(b.err, errStopping)
		}
		if b.err != nil || b.slot.request.completed { // completed means that the request has timed out
			h.rejectQueued(p, b.queuedBatch, b.err, at, out)
		} else {
			const verified = false // the transaction coordinator has not been asked about the batch yet
			h.resumeQueued(p, b.queuedBatch, verified, at, out)
		}
		h.unpin(b.slot.batchPin(), out)
	}
}
