package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/workloads"
)

// producerKind holds the settings that franz-go fixes when a client is created. Each combination needs
// its own client.
type producerKind struct {
	idempotent bool
	acks       workloads.Acks
}

// producers holds the franz-go producers of one workload client. They are created on demand.
type producers struct {
	config  Config
	clients map[producerKind]*kgo.Client
	txn     txnProducer
}

func (p *producers) close() {
	for _, c := range p.clients {
		c.Close()
	}
	p.txn.close()
}

func newProducer(c Config, options ...kgo.Opt) (*kgo.Client, error) {
	common := []kgo.Opt{
		kgo.SeedBrokers(c.Seeds...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(100 * time.Millisecond), // find a new leader soon
		kgo.AlwaysRetryEOF(),                       // a broker that closes a new connection is stopping
		kgo.ManualFlushing(),                       // so that an append's records make one batch
		kgo.ProducerBatchCompression(kgo.NoCompression()),
	}
	return kgo.NewClient(slices.Concat(common, options, c.Options)...)
}

func (p *producers) get(kind producerKind) (*kgo.Client, error) {
	if c := p.clients[kind]; c != nil {
		return c, nil
	}
	acks := kgo.AllISRAcks()
	switch kind.acks {
	case workloads.AcksLeader:
		acks = kgo.LeaderAck()
	case workloads.AcksNone:
		acks = kgo.NoAck()
	}
	options := []kgo.Opt{kgo.RequiredAcks(acks)}
	if !kind.idempotent {
		options = append(options, kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
	}
	c, err := newProducer(p.config, options...)
	if err != nil {
		return nil, fmt.Errorf("producer: %w", err)
	}
	if p.clients == nil {
		p.clients = make(map[producerKind]*kgo.Client)
	}
	p.clients[kind] = c
	return c, nil
}

// produceResult is the result of producing one record of an Append.
type produceResult struct {
	index  int
	offset int64
	err    error
}

func (p *producers) append(ctx context.Context, op workloads.Append) workloads.Result {
	kind := producerKind{op.Idempotent, op.Acks}
	c, err := p.get(kind)
	if err != nil {
		return failedResult(err)
	}
	base, err := produce(ctx, c, op)
	if err != nil {
		return p.failureResult(kind, err)
	}
	return workloads.Result{Base: base}
}

// produce sends the values as one batch, and returns the acknowledged offset of the first.
func produce(ctx context.Context, c *kgo.Client, op workloads.Append) (history.Offset, error) {
	results := make(chan produceResult, len(op.Values))
	for i, v := range op.Values {
		c.Produce(ctx, &kgo.Record{
			Topic: op.Partition.Topic, Partition: op.Partition.Index,
			Key: workloads.RecordKey(v), Value: workloads.AppendPayload(nil, v, op.Size),
		}, func(r *kgo.Record, err error) { results <- produceResult{i, r.Offset, err} })
	}
	if err := c.Flush(ctx); err != nil {
		return 0, err
	}
	// Collect the result of each record. The first error decides the outcome of the whole append.
	offsets := make([]int64, len(op.Values))
	for range op.Values {
		select {
		case result := <-results:
			if result.err != nil {
				return 0, result.err
			}
			offsets[result.index] = result.offset
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	// The history describes an append by its base offset alone, so the offsets must be consecutive.
	for i, o := range offsets {
		if o != offsets[0]+int64(i) {
			return 0, fmt.Errorf("%d records went in more than one batch: offsets %v", len(offsets), offsets)
		}
	}
	return history.Offset(offsets[0]), nil
}

// abandon closes the producer, so that it cannot send the batch later, and returns the outcome
// Unknown.
func (p *producers) abandon(kind producerKind, err error) workloads.Result {
	p.clients[kind].Close()
	delete(p.clients, kind)
	return unknownResult(err)
}

// definiteErrors are the errors that prove that nothing was appended. NOT_LEADER_OR_FOLLOWER is not
// one: a leader that steps down also returns it for batches that it has appended.
var definiteErrors = []error{
	kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.CorruptMessage, kerr.InvalidRecord, kerr.InvalidTimestamp,
	kerr.NotEnoughReplicas, kerr.InvalidRequiredAcks, kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed,
	kerr.UnsupportedForMessageFormat,
}

// failureResult returns the outcome of a produce error: Failed if the batch was certainly not
// appended, and otherwise Unknown. For an idempotent producer it is always Unknown, because an earlier
// attempt may have appended the batch. Whenever the outcome is Unknown, it also closes the producer.
func (p *producers) failureResult(kind producerKind, err error) workloads.Result {
	if kind.idempotent {
		return p.abandon(kind, err)
	}
	for _, definite := range definiteErrors {
		if errors.Is(err, definite) {
			return failedResult(err)
		}
	}
	return p.abandon(kind, err)
}

func failedResult(err error) workloads.Result {
	return workloads.Result{Outcome: history.Failed, Note: err.Error()}
}

func unknownResult(err error) workloads.Result {
	return workloads.Result{Outcome: history.Unknown, Note: err.Error()}
}
