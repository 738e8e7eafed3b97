// Package producer has the simulated producers whose writes are checked batch by batch.
package producer

import (
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// maxInFlight is the limit on max.in.flight.requests.per.connection with idempotence.
const maxInFlight = 5

// Pipeline is an idempotent producer with several batches in flight. It retries for ever, so every batch
// must be stored once and in order. The Watcher checks that; its operations are not part of the history that
// is checked for linearizability.
//
// Any failure starts a new round, in which all unacknowledged batches are sent again in order. Responses
// from earlier rounds are ignored.
type Pipeline struct {
	k       *kernel.Kernel
	cluster *kafka.Cluster
	watch   kafka.Watcher
	cfg     kafka.Config
	turns   *schedule.Turns
	rng     *rand.Rand // of this turn
	part    history.Partition
	id      history.Client

	producer record.Producer
	issued   bool            // InitProducerId has succeeded
	next     record.Sequence // of the next batch
	values   uint64          // counts records, to make their values unique
	flight   []*sent         // not acknowledged yet, oldest first
	round    uint64          // the number of the current round
	resend   bool            // a resend is scheduled, or InitProducerId is in flight
	retired  bool
	acked    int64
}

// sent is a batch that is not acknowledged yet.
type sent struct {
	batch record.Batch
	asked bool // it was sent in the current round
	to    int  // the leader that was cached then, or -1 if none was
}

// whatResend is the timer event that ends the backoff before a retry. Its argument is the round.
const whatResend = schedule.Turn + 1

// NewPipeline starts a producer to one partition. id makes its values unique.
func NewPipeline(k *kernel.Kernel, c *kafka.Cluster, turns *schedule.Turns, id history.Client, part history.Partition, watch kafka.Watcher, cfg kafka.Config) *Pipeline {
	p := &Pipeline{k: k, cluster: c, watch: watch, cfg: cfg, turns: turns, rng: turns.Random(), part: part, id: id}
	turns.Schedule(kernel.Between(p.rng, 0, cfg.Think), p, 0)
	return p
}

// Retire makes the producer create no more batches.
func (p *Pipeline) Retire() { p.retired = true }

// Idle reports whether every batch is acknowledged.
func (p *Pipeline) Idle() bool { return len(p.flight) == 0 }

// Happen handles a turn, at which the producer may create a batch, or the whatResend timer of the current
// round. It implements kernel.Handler.
func (p *Pipeline) Happen(what kernel.What, round uint64) {
	switch {
	case what == schedule.Turn:
		if p.retired && p.Idle() {
			return
		}
		p.rng = p.turns.Begin()
		p.turns.Schedule(kernel.Between(p.rng, 0, p.cfg.Think), p, 0)
		p.make()
	case round == p.round:
		p.resend = false
		p.send()
	}
}

// make creates a new batch if fewer than maxInFlight are outstanding, and sends it unless a retry is
// pending. While the producer has no id, make requests one instead.
func (p *Pipeline) make() {
	if p.retired || len(p.flight) == maxInFlight {
		return
	}
	if !p.issued {
		if !p.resend {
			p.resend = true
			p.turns.Describe("ask for a producer id")
			p.initProducer()
		}
		return
	}
	p.turns.Describe("send a batch")
	b := record.NewBuilder()
	for range 1 + p.rng.IntN(3) {
		v := workloads.MakeValue(p.id, p.values)
		p.values++
		at := p.cfg.Wall() + record.Timestamp(p.rng.IntN(20)) // out of order, and often equal
		b.Append(at, workloads.RecordKey(v), workloads.AppendPayload(nil, v, 12+p.rng.IntN(200)))
	}
	producer := p.producer
	producer.BaseSequence = p.next
	p.next = p.next.Add(b.Count())
	p.flight = append(p.flight, &sent{batch: p.cfg.Seal(b, record.Options{Producer: &producer}, p.rng)})
	if !p.resend {
		p.send()
	}
}

// send sends the batches not yet sent in this round. Like real clients, it waits while earlier
// ones are with another leader, because a broker that does not know the producer accepts any
// sequence as the first.
func (p *Pipeline) send() {
	leader := p.cluster.Leader(p.part)
	for _, s := range p.flight {
		switch {
		case s.asked && s.to != leader:
			return
		case s.asked:
			continue
		}
		s.asked, s.to = true, leader
		req := kmsg.NewPtrProduceRequest()
		req.Acks = -1
		req.TimeoutMillis = int32(p.cluster.Timeout / time.Millisecond / 2)
		part := kmsg.NewProduceRequestTopicPartition()
		part.Partition, part.Records = p.part.Index, s.batch
		topic := kmsg.NewProduceRequestTopic()
		topic.Topic = p.part.Topic
		topic.Partitions = append(topic.Partitions, part)
		req.Topics = append(req.Topics, topic)
		round := p.round
		p.k.Trace.Event(p.cluster.Name, "pipeline sends", uint64(s.batch.ProducerID()), uint64(s.batch.BaseSequence()), round)
		// The request is dropped if it is still queued when a new round starts, so that it cannot overtake
		// the retries of earlier batches.
		p.cluster.AskLeader(p.part, func() bool { return round != p.round }, req,
			func(resp kmsg.Response, err error) { p.answered(s, round, resp, err) })
	}
}

// retry sends all unacknowledged batches again in order, after a backoff.
func (p *Pipeline) retry() {
	p.round++
	p.resend = true
	for _, s := range p.flight {
		s.asked = false
	}
	p.k.After(kernel.Between(p.turns.Between(p.round), time.Millisecond, 50*time.Millisecond), p, whatResend, p.round)
}

// answered handles the Produce response for s. Any failure makes the producer resend all its batches.
func (p *Pipeline) answered(s *sent, round uint64, resp kmsg.Response, err error) {
	p.k.Trace.Event(p.cluster.Name, "pipeline hears", uint64(s.batch.ProducerID()), uint64(s.batch.BaseSequence()), round)
	if round != p.round {
		return // the batch is being sent again
	}
	if err != nil {
		p.retry()
		return
	}
	r := resp.(*kmsg.ProduceResponse)
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		p.cluster.Violate("Produce response does not match the requested partitions")
		p.retry()
		return
	}
	got := r.Topics[0].Partitions[0]
	if p.k.Trace.Wanted() && got.ErrorCode != 0 {
		p.k.Trace.Say(p.cluster.Name, kafka.CodeName(got.ErrorCode))
	}
	switch {
	case got.ErrorCode == 0 && s == p.flight[0]:
		p.watch.Acked(p.part, record.Offset(got.BaseOffset), s.batch)
		p.flight = p.flight[1:]
		p.acked++
		p.send()
	case got.ErrorCode == 0:
		p.watch.Refused(p.part, "a batch was stored before its predecessor")
		p.retry()
	default:
		// A later batch may get a sequence error because its predecessor failed. For the oldest batch it
		// is a broker bug.
		if code := got.ErrorCode; s == p.flight[0] && (code == kafka.CodeOutOfOrder || code == kafka.CodeDuplicate || code == kafka.CodeUnknownProducer) {
			p.watch.Refused(p.part, kafka.CodeName(code))
		}
		if _, moved := kafka.Classify(got.ErrorCode); moved {
			p.cluster.Moved(p.part)
		}
		p.retry()
	}
}

func (p *Pipeline) initProducer() {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionTimeoutMillis = 60_000
	req.ProducerID, req.ProducerEpoch = -1, -1
	p.cluster.Ask(req, func(resp kmsg.Response, err error) {
		p.resend = false
		if err != nil {
			return
		}
		r := resp.(*kmsg.InitProducerIDResponse)
		if r.ErrorCode == 0 {
			p.producer = record.Producer{ID: record.ProducerID(r.ProducerID), Epoch: record.ProducerEpoch(r.ProducerEpoch)}
			p.issued = true
			p.watch.Issued(p.producer.ID, p.producer.Epoch)
		}
	})
}
