package access

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// recordOverheadBytes exceeds what a record, or one of its headers, adds to a batch besides its data.
const recordOverheadBytes = 32

// Produce writes records of one topic as the caller, in order and with acks=all, and returns an error or nil
// for each. It sets the partition and offset of those that were written. A Partition of -1 is chosen by the
// hash of the key, as in Kafka's Java client, or without a key at random. A record that fails at the deadline
// of ctx, which must have one, may have been written. Canceling ctx fails only the records that were not sent yet.
//
// A broker rejects a whole batch for one bad record. Produce then sends the other records again, so that only the bad
// one fails.
func (c Caller) Produce(ctx context.Context, records ...*kgo.Record) []error {
	if len(records) == 0 {
		return nil
	}
	pooled, release, err := c.acquireClient(sharedProducer)
	if err != nil {
		return slices.Repeat([]error{err}, len(records))
	}
	defer release()
	p := producer{caller: c, pooled: pooled, errs: map[*kgo.Record]error{}}
	defer p.close()

	// One batch at a time for each partition, so that no record overtakes one that must be sent again.
	maxBytes := int(c.guard.cfg.MaxBatchBytes(records[0].Topic))
	for rest := records; len(rest) > 0; {
		n := countWithin(rest, maxBytes)
		p.produce(ctx, rest[:n])
		rest = rest[n:]
	}
	errs := make([]error, len(records))
	for i, record := range records {
		errs[i] = p.errs[record]
	}
	return errs
}

// countWithin returns how many of the first records fit in maxBytes, and at least one.
func countWithin(records []*kgo.Record, maxBytes int) int {
	const batchHeaderBytes = 128
	size := batchHeaderBytes
	for i, r := range records {
		size += recordOverheadBytes + len(r.Key) + len(r.Value)
		for _, h := range r.Headers {
			size += recordOverheadBytes + len(h.Key) + len(h.Value)
		}
		if size > maxBytes {
			return max(i, 1)
		}
	}
	return len(records)
}

// producer is the state of one call of Produce.
type producer struct {
	caller Caller
	pooled *pooledClient
	// private replaces pooled after a rejection. Its batches have no records of other requests, and it knows
	// the topic's current id and size limit.
	private *kgo.Client
	errs    map[*kgo.Record]error
}

// produce sends records, and finds those at fault in a rejected batch by bisection: it sends each half of the
// rejected records again, until a record is rejected on its own.
func (p *producer) produce(ctx context.Context, records []*kgo.Record) {
	if p.private == nil {
		records = p.send(ctx, p.pooled.Client, records)
		if len(records) == 0 {
			return
		}
		client, err := kgo.NewClient(p.caller.producerOptions()...)
		if err != nil {
			return // the records keep their errors
		}
		p.private = client
	}
	rejected := p.send(ctx, p.private, records)
	if len(rejected) > 0 && len(records) > 1 {
		half := len(rejected) / 2
		p.produce(ctx, rejected[:half])
		p.produce(ctx, rejected[half:])
	}
}

// send produces records once. It returns those that were certainly not written and may be sent again.
func (p *producer) send(ctx context.Context, client *kgo.Client, records []*kgo.Record) (rejected []*kgo.Record) {
	if err := ctx.Err(); err != nil {
		for _, record := range records {
			p.errs[record] = err
		}
		return nil
	}
	// Canceling a record fails all that are buffered for its partition, including those of other requests.
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithDeadline(p.caller.guard.ctx, deadline)
	defer cancel()

	// The client sets the partition of a record even if it fails, so it gets copies.
	copies := make([]*kgo.Record, len(records))
	for i, record := range records {
		copies[i] = new(*record)
	}
	errs := map[*kgo.Record]error{}
	for _, result := range client.ProduceSync(ctx, copies...) {
		errs[result.Record] = result.Err
	}
	for i, record := range records {
		err := errs[copies[i]]
		if errors.Is(err, kerr.InvalidRecord) { // franz-go drops the broker's reason
			err = fmt.Errorf("%w With schema validation, it must match the topic's subject. In a compacted topic, it needs a key", err)
		}
		p.errs[record] = err
		if err == nil {
			*record = *copies[i]
			continue
		}
		// A client does not recover from some errors, such as a denied producer id.
		p.caller.guard.clients.remove(p.pooled)
		if isRejection(err) {
			rejected = append(rejected, record)
		}
	}
	return rejected
}

// isRejection reports whether a record that failed with err is worth sending again, because the cause may be another
// record in its batch or the client's outdated metadata.
func isRejection(err error) bool {
	for _, rejection := range []error{kerr.InvalidRecord, kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.UnknownTopicID} {
		if errors.Is(err, rejection) {
			return true
		}
	}
	// franz-go has no sentinel for a partition that it does not know yet.
	return strings.Contains(err.Error(), "invalid record partitioning choice")
}

func (p *producer) close() {
	if p.private != nil {
		p.private.Close()
	}
}

func (c Caller) producerOptions() []kgo.Opt {
	const lowestLimit, highestLimit = 512, 64 << 20 // within the range that franz-go accepts
	maxBatchBytes := c.guard.cfg.MaxBatchBytes
	return append(c.ClientOptions(),
		kgo.RecordPartitioner(partitioner{}),
		kgo.ProducerLinger(10*time.Millisecond), // ProduceSync ends it once its records are buffered
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytesFn(func(topic string) int32 { return min(max(maxBatchBytes(topic), lowestLimit), highestLimit) }),
		kgo.AllowIdempotentProduceCancellation(),
	)
}

// partitioner keeps the partition of a record that has one.
type partitioner struct{}

func (partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	return topicPartitioner{byKey: kgo.StickyKeyPartitioner(nil).ForTopic(topic)}
}

type topicPartitioner struct{ byKey kgo.TopicPartitioner }

func (topicPartitioner) RequiresConsistency(r *kgo.Record) bool {
	return r.Partition >= 0 || r.Key != nil
}

func (p topicPartitioner) Partition(r *kgo.Record, partitions int) int {
	switch {
	case r.Partition >= 0:
		return int(r.Partition)
	case r.Key != nil:
		return p.byKey.Partition(r, partitions)
	}
	return rand.IntN(partitions)
}
