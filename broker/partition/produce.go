package partition

// Produce (key 0), versions 3 to 13.
//
//   - Each partition's batch is validated separately and stored whole or not at all.
//   - A batch is converted to the topic's compression.type, and must fit
//     max.message.bytes before and after that.
//   - With schema validation, a batch gets INVALID_RECORD unless its records match
//     registered schemas, and NOT_ENOUGH_REPLICAS if the registry is unavailable.
//   - acks=0 has no response, but holds its memory until the batch is stored. An
//     error closes the connection, so that the client notices.
//   - acks=1 waits for the leader's sync (its page cache with pawl.flush=os) and
//     acks=all for the ISR or a write quorum. Below min.insync.replicas, acks=all gets
//     NOT_ENOUGH_REPLICAS, or NOT_ENOUGH_REPLICAS_AFTER_APPEND if already appended.
//   - A duplicate of one of a producer's last five batches gets the original's
//     offset and log append time, once that is acknowledged.
//   - Sequence errors are fatal to a producer, so a broker returns them only if its
//     lease or the other replicas confirm that it still leads (confirm.go). Otherwise
//     it may have been replaced, and returns NOT_LEADER_OR_FOLLOWER.
//   - The first batch of a transaction waits for verification by the coordinator.
//   - The leader's own write gets at least minLocalWait, whatever the timeout. After
//     REQUEST_TIMED_OUT the records may or may not be stored.
//   - Internal topics reject clients with INVALID_TOPIC_EXCEPTION.
//
// Versions: 5 adds the log start offset, 8 record errors (KIP-467), 10 the current
// leader (KIP-951), 11 TRANSACTION_ABORTABLE, 12 adds the partition to the
// transaction (KIP-890), 13 topic ids.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// acks is the acknowledgement level of a request.
type acks int16

const (
	acksAll    acks = -1 // every in-sync replica
	acksNone   acks = 0  // no response
	acksLeader acks = 1
)

// produceHandler holds the pending Produce requests.
type produceHandler struct {
	*local.Catalog
	// table is the partition table that owns this handler.
	table *Table
	// pending has the requests that did not complete on arrival, oldest first. A request that has completed since
	// may stay until the next sweep.
	pending []*pendingProduce
	// sweepAt is when pending is next checked for timeouts. It is clock.Never only if pending is empty.
	sweepAt clock.Instant
	// firstSequences decides at which sequence number an unknown producer may start.
	firstSequences firstSequences
}

// pendingProduce is a Produce request that awaits its response.
//
// Its batches point into the buffer that the request was read into. Each job or queue that uses them holds a pin, and
// the end of the last pin releases the buffer, even before the response. After a timeout or a failed append, the
// response may go out while a job still reads the buffer. inUse then tells the host not to reuse it.
type pendingProduce struct {
	// caller identifies the request to the host.
	caller wire.Caller
	// listener names the listener on which the request arrived. A redirect gives the leader's address on that
	// listener.
	listener string
	// acks is the value in the request. If it is none of the three constants, no batch is appended.
	acks acks
	// remaining counts the partitions that have no result yet, plus one while handle goes through them. The request
	// completes when it reaches 0.
	remaining int
	// recordErrors counts the invalid records that the response names so far.
	//
	// Invariant: recordErrors <= maxRecordErrors.
	recordErrors int
	// pins counts the jobs and queues that use the request's buffer, plus one until handle returns. The batches must
	// not be read once it is 0.
	pins int
	// failed is true if some partition has an error. With acks=0, that closes the connection.
	failed bool
	// inUse is true if a job may still read the request's buffer after the response.
	inUse bool
	// completed is true once the response has been output, which happens only once. Later results are ignored.
	completed bool
	// internal is true if the broker itself has sent the request. Only such a request may write to an internal
	// topic.
	internal bool
	// transactionalID is a copy of the request's transactional id, or nil. It outlives the request's buffer.
	transactionalID *string
	// arrived is when the node received the request.
	arrived clock.Instant
	// deadline is arrived plus the request's timeout. While pins > 0, the request also gets at least minLocalWait.
	deadline clock.Instant
	// resp is the response so far. It has an entry for each partition, in the order of the request.
	resp kmsg.ProduceResponse

	// inlineTopic and inlinePartition back the slices of resp for a request with one partition, which saves
	// allocations.
	inlineTopic     [1]kmsg.ProduceResponseTopic
	inlinePartition [1]kmsg.ProduceResponseTopicPartition
}

// describe describes one of the request's batches to the producer state.
func (r *pendingProduce) describe(batch record.Batch) producer.Batch {
	b := producer.BatchOf(batch)
	b.Connection = r.caller.Conn
	return b
}

// A produceSlot is the place for one partition's result in a pending request.
type produceSlot struct {
	// request is the request that the partition belongs to.
	request *pendingProduce
	// topic is the topic's name, or "" for an unknown topic id. It outlives the request's buffer.
	topic string
	// entry points to the partition's entry in request.resp.
	entry *kmsg.ProduceResponseTopicPartition
	// memory is the reservation for the recompressed batch, or nil if the batch was not recompressed.
	memory *reservation
}

// Produce handles a Produce request.
func (t *Table) Produce(c wire.Caller, req *wire.Request, at EventTime, out *Output) {
	t.Stats.ProduceRequests++
	t.produces.handle(c, req, at, out)
}

// handle starts the append of each partition's batch. It responds if all have a result by then, and otherwise
// adds the request to pending. The request starts with one pin, which keeps its bytes until handle returns.
func (h *produceHandler) handle(c wire.Caller, req *wire.Request, at EventTime, out *Output) {
	body := req.Body.(*kmsg.ProduceRequest)
	r := &pendingProduce{
		caller: c, listener: req.Listener, acks: acks(body.Acks), internal: req.Own, pins: 1, arrived: at.Now,
		deadline:  at.Now.Add(local.Millis(int64(max(body.TimeoutMillis, 0)))),
		remaining: 1, // holds back the response until every partition was seen
	}
	defer r.unpin(out)
	if body.TransactionID != nil { // decoded strings share the request's bytes
		r.transactionalID = new(strings.Clone(*body.TransactionID))
	}
	r.resp.Default()
	r.resp.SetVersion(body.Version)
	r.resp.Topics = r.inlineTopic[:0]

	batches := req.Produce // one for each partition of the request, in order
	for _, reqTopic := range body.Topics {
		respTopic := kmsg.NewProduceResponseTopic()
		respTopic.TopicID = reqTopic.TopicID
		respTopic.Topic = h.nameOf(&reqTopic, body.Version)
		if len(body.Topics) == 1 && len(reqTopic.Partitions) == 1 {
			respTopic.Partitions = r.inlinePartition[:1]
		} else {
			respTopic.Partitions = make([]kmsg.ProduceResponseTopicPartition, len(reqTopic.Partitions))
		}
		for i := range reqTopic.Partitions {
			slot := produceSlot{request: r, topic: respTopic.Topic, entry: &respTopic.Partitions[i]}
			slot.entry.Default()
			slot.entry.Partition = reqTopic.Partitions[i].Partition
			slot.entry.BaseOffset = -1
			r.remaining++
			if err := h.append(slot, reqTopic.TopicID, batches[i], body, &reqTopic.Partitions[i].UnknownTags, at, out); err != nil {
				h.fail(queuedBatch{slot, batches[i]}, err, out)
			}
		}
		r.resp.Topics = append(r.resp.Topics, respTopic)
		batches = batches[len(reqTopic.Partitions):]
	}

	r.remaining--
	r.tryComplete(out)
	if !r.completed {
		h.addPending(r, at)
	}
}

// addPending adds a request to those that are checked for timeouts.
func (h *produceHandler) addPending(r *pendingProduce, at EventTime) {
	// Drop the completed requests at the end of the list, so that it stays short between sweeps.
	for n := len(h.pending); n > 0 && h.pending[n-1].completed; n-- {
		h.pending = slices.Delete(h.pending, n-1, n)
	}
	h.pending = append(h.pending, r)
	h.sweepAt = min(h.sweepAt, at.Now.Add(sweepInterval))
}

// nameOf returns the name of a request's topic, or "" for an unknown id. The result does not share the request's
// bytes, which may be released before the response is sent.
func (h *produceHandler) nameOf(reqTopic *kmsg.ProduceRequestTopic, version int16) string {
	if version >= topicIDVersion {
		return h.TopicName(reqTopic.TopicID)
	}
	if known := h.Topics[reqTopic.Topic]; known != nil {
		return known.Name // saves the copy
	}
	return strings.Clone(reqTopic.Topic)
}

// append validates one partition's batch and appends it, or queues it for recompression or verification. If
// it returns an error, the caller must fail the slot. Otherwise the slot gets its result when the batch is
// acknowledged or rejected. data.Err is an error that decoding or authorization has already found. tags are those of the
// partition in body.
func (h *produceHandler) append(
	slot produceSlot, topicID metadata.TopicID, data wire.ProduceEntry, body *kmsg.ProduceRequest, tags *kmsg.Tags, at EventTime, out *Output,
) (err error) {
	t, r := h.table, slot.request
	if errors.Is(data.Err, wire.ErrTopicAuthorization) || errors.Is(data.Err, wire.ErrTransactionalIDAuthorization) {
		return data.Err // before any error that reveals whether the topic exists
	}
	if errors.Is(data.Err, wire.ErrClusterAuthorization) { // the client may not restore a backup
		return data.Err
	}
	var p *local.Partition
	if r.resp.Version >= topicIDVersion {
		p, err = h.FindByID(topicID, slot.entry.Partition)
	} else {
		p, err = h.Find(slot.topic, slot.entry.Partition)
	}
	t.counters.countProduce(p)
	switch {
	case p == nil:
		// The partition may be about to be created here; see firstSequences.
		validTopic := r.resp.Version >= topicIDVersion || metadata.ValidateTopicName(slot.topic) == nil
		if data.Err == nil && validTopic {
			topicKey := cmp.Or(slot.topic, string(topicID[:]))
			h.firstSequences.recordEarlyBatch(topicKey, slot.entry.Partition, producer.BatchOf(data.Batch), at.Now)
		}
		return err
	// The request does not have exactly one batch of a permitted kind for this partition.
	case data.Unframed:
		return data.Err
	case r.acks < acksAll || r.acks > acksLeader:
		return fmt.Errorf("%w: %d", wire.ErrInvalidRequiredAcks, r.acks)
	case metadata.IsInternal(slot.topic) && !r.internal:
		return errInternalTopic
	}

	slot.entry.LogStartOffset = int64(p.LogStart())
	// An invalid batch fails with its own error only if the partition would otherwise accept it.
	if data.Err != nil {
		return cmp.Or(checkWritable(p, r.acks), data.Err)
	}
	if data.Restored != nil {
		fromLink, err := checkLink(h.Catalog, p, body, tags)
		if err != nil {
			return err
		}
		return h.appendRestored(p, slot, data.Restored, fromLink, at, out)
	}
	h.firstSequences.transferEarlyBatch(p, data.Batch.ProducerID(), at.Now)
	if queued := t.recompressor.enqueue(p, slot, data, at, out); queued {
		return nil
	}
	const verified = false // by the transaction coordinator
	return h.appendTo(p, slot, data, verified, at, out)
}

// resumeQueued appends a batch that was held back for recompression or verification, or fails it.
func (h *produceHandler) resumeQueued(p *local.Partition, b queuedBatch, verified bool, at EventTime, out *Output) {
	if err := h.appendTo(p, b.slot, b.ProduceEntry, verified, at, out); err != nil {
		h.fail(b, err, out)
	}
}

// rejectQueued rejects a batch that was held back. It records the rejection in the producer state, so that the
// producer's pipelined batches cannot overtake it.
func (h *produceHandler) rejectQueued(p *local.Partition, b queuedBatch, err error, at EventTime, out *Output) {
	p.Producers.RecordRejection(b.slot.request.describe(b.Batch), at.Now)
	h.fail(b, err, out)
}

// appendTo checks a well-formed batch against the topic's limits and the producer state, and appends it.
// verified means that the transaction coordinator has confirmed that it may open a transaction.
func (h *produceHandler) appendTo(p *local.Partition, slot produceSlot, data wire.ProduceEntry, verified bool, at EventTime, out *Output) error {
	t, r := h.table, slot.request
	info := r.describe(data.Batch)
	if queued := t.verifier.enqueue(p, queuedBatch{slot, data}); queued {
		return nil
	}
	if err := h.validate(p, r, data, at); err != nil {
		p.Producers.RecordRejection(info, at.Now)
		return err
	}

	base, next, err := h.checkSequence(p, r, info)
	needsVerification := !verified && opensTransaction(p, info)
	if needsVerification && errors.Is(err, producer.ErrOutOfOrder) {
		// A fenced producer must learn that, rather than that its sequence is wrong.
		t.verifier.start(p, queuedBatch{slot, data}, out)
		return nil
	}
	// As after a failed verification, the response has no log start offset.
	if needsVerification && err != nil {
		slot.entry.LogStartOffset = -1
	}
	if err != nil && !h.HasLease(at) {
		assert.Reached("partition: sequence rejected without a lease")
		h.rejectOnceConfirmed(p, slot, err, at, out)
		return nil
	}
	if err != nil {
		return err
	}

	slot.entry.LogStartOffset = int64(p.LogStart())
	// The batch is a duplicate of the one at [base, next).
	if base >= 0 {
		slot.entry.LogAppendTime = int64(p.Producers.AppendTime(info.ID, base))
		t.writer.awaitOriginal(p, base, next, appendWaiter{slot: slot}, out)
		return nil
	}
	if err := t.disk.checkProduce(p, r.internal); err != nil {
		p.Producers.RecordRejection(info, at.Now)
		return err
	}
	if needsVerification {
		t.verifier.start(p, queuedBatch{slot, data}, out)
		return nil
	}
	logAppendTime := t.writer.append(p, data.Batch, appendWaiter{slot: slot}, at, out)
	slot.entry.LogAppendTime = int64(logAppendTime)
	return nil
}

// opensTransaction reports whether b is transactional, and its producer has no open transaction here in the same
// producer epoch.
func opensTransaction(p *local.Partition, b producer.Batch) bool {
	if !b.Transactional {
		return false
	}
	status := p.Producers.Status(b.ID)
	return !status.Open || status.Epoch != b.Epoch
}
