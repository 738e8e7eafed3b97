package ops

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// TopicChurn creates, writes, reads and deletes a topic over and over under one name. As the topic's only
// client, it knows exactly what the topic must hold: in particular, no records or producer state of the
// deleted topic of that name. Each turn (a time at which the run's schedule lets it act) attempts one
// churnStep.
//
// A timed-out request that names the topic could still reach the next topic of that name, so after one the
// client changes the name.
type TopicChurn struct {
	k       *kernel.Kernel
	cluster *kafka.Cluster
	watch   kafka.Watcher
	cfg     kafka.Config
	turns   *schedule.Turns
	rng     *rand.Rand // of this turn
	id      history.Client
	wrong   func(what string) // reports a violation
	topics  kafka.NewTopic    // template for the topics

	name    string
	names   int      // number of names used so far
	topic   [16]byte // the current topic's id; zero if it is not known
	late    bool     // a timed-out request may still arrive
	state   churnStep
	tries   int // consecutive failures of the current step; an unsent request counts as 5
	node    int // the next to be asked whether the topic is gone
	retired bool

	producer record.Producer
	values   uint64         // counts acknowledged batches, to make values unique
	batches  []record.Batch // that the topic must hold
	want     int            // number of batches to write
	end      record.Offset  // expected log end offset
	read     []byte         // batches fetched so far in the current step

	// Passed counts deleted topics, and Again those whose name was reused.
	Passed, Again int64
}

var errNotWritten = errors.New("a batch that was not written to this topic")

// churnStep is the next action of a TopicChurn.
type churnStep uint8

const (
	initializing churnStep = iota
	creating
	checkingEmpty
	writing
	reading
	deleting
	awaitingDeletion // until no node knows the deleted topic
)

// String describes the action.
func (s churnStep) String() string {
	return [...]string{"ask for a producer id", "create a topic", "see that it is empty", "append to it", "read it", "delete it", "see that it is gone"}[s]
}

// maxFailures is the number of consecutive failures after which a topic is abandoned.
const maxFailures = 40

// NewTopicChurn starts a client that reports violations to wrong.
func NewTopicChurn(k *kernel.Kernel, c *kafka.Cluster, turns *schedule.Turns, id history.Client, topics kafka.NewTopic, watch kafka.Watcher, cfg kafka.Config, wrong func(string)) *TopicChurn {
	p := &TopicChurn{k: k, cluster: c, id: id, watch: watch, cfg: cfg, turns: turns, rng: turns.Random(),
		wrong: wrong, topics: topics}
	p.rename()
	p.scheduleTurn(cfg.Think)
	return p
}

// Retire makes the client create no more topics.
func (p *TopicChurn) Retire() { p.retired = true }

// Idle reports whether the client has finished: it is retired, and is not working on a topic.
func (p *TopicChurn) Idle() bool { return p.retired && p.state <= creating }

func (p *TopicChurn) rename() {
	p.name, p.late = fmt.Sprintf("passing-%d", p.names), false
	p.names++
}

func (p *TopicChurn) scheduleTurn(d time.Duration) {
	p.turns.Schedule(kernel.Between(p.rng, 0, d), p, 0)
}

// next schedules a step.
func (p *TopicChurn) next(s churnStep) {
	p.state, p.tries = s, 0
	p.scheduleTurn(p.cfg.Think + time.Millisecond)
}

// retry schedules the same step again, or abandons the topic after too many failures. err is the
// connection's error, or nil if the step failed in another way. byName says that the failed request
// identified the topic by name and changes it, so that it could affect the next topic of that name if it
// arrives late.
func (p *TopicChurn) retry(err error, byName bool) {
	switch {
	case errors.Is(err, kafka.ErrNoAnswer):
		p.late = p.late || byName
	case errors.Is(err, kafka.ErrNotSent):
		p.tries += 5 // it took a whole timeout
	case err == nil:
		p.tries++
	}
	// If some node cannot confirm the deletion, continue under a new name.
	if p.tries > maxFailures && p.state == awaitingDeletion {
		p.rename()
		p.next(creating)
		return
	}
	// If the topic cannot be read or written, delete it. The other steps are retried without a limit.
	if p.tries > maxFailures && p.state > creating && p.state < deleting {
		p.next(deleting)
		return
	}
	p.scheduleTurn(50 * time.Millisecond)
}

// Happen runs one turn, which attempts the current step. It implements kernel.Handler.
func (p *TopicChurn) Happen(kernel.What, uint64) {
	if p.Idle() {
		return
	}
	p.rng = p.turns.Begin()
	p.turns.Record(p.state)
	p.k.Trace.Event(p.cluster.Name, "passing", uint64(p.state), uint64(p.names), uint64(len(p.batches)))
	switch p.state {
	case initializing:
		p.initProducer()
	case creating:
		p.create()
	case checkingEmpty, reading:
		p.fetch()
	case writing:
		p.write()
	case deleting:
		p.remove()
	case awaitingDeletion:
		p.awaitGone()
	}
}

// part returns the topic's only partition.
func (p *TopicChurn) part() history.Partition { return history.Partition{Topic: p.name} }

// handleError retries after an error code. After REQUEST_TIMED_OUT or UNKNOWN_SERVER_ERROR the request may
// still take effect. byName is as in retry.
func (p *TopicChurn) handleError(code int16, byName bool) {
	if _, moved := kafka.Classify(code); moved {
		p.cluster.Moved(p.part())
	}
	if code == kafka.CodeTimedOut || code == kafka.CodeUnknownServer {
		p.late = p.late || byName
	}
	p.retry(nil, byName)
}

func (p *TopicChurn) initProducer() {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionTimeoutMillis = 60_000
	req.ProducerID, req.ProducerEpoch = -1, -1
	p.cluster.Ask(req, func(resp kmsg.Response, err error) {
		if r, ok := resp.(*kmsg.InitProducerIDResponse); ok && r.ErrorCode == 0 {
			p.producer = record.Producer{ID: record.ProducerID(r.ProducerID), Epoch: record.ProducerEpoch(r.ProducerEpoch)}
			p.watch.Issued(p.producer.ID, p.producer.Epoch)
			p.next(creating)
			return
		}
		p.retry(err, false)
	})
}

func (p *TopicChurn) create() {
	topic := p.topics
	topic.Name = p.name
	req := topic.Request()
	p.cluster.Ask(req, func(resp kmsg.Response, err error) {
		// A late request is harmless: it creates this topic or its successor.
		if err != nil {
			p.retry(err, false)
			return
		}
		r := resp.(*kmsg.CreateTopicsResponse)
		if len(r.Topics) != 1 || r.Topics[0].ErrorCode != 0 && r.Topics[0].ErrorCode != kafka.CodeTopicExists {
			p.retry(nil, false)
			return
		}
		p.cluster.Moved(p.part())     // forget the previous topic's leader and id
		p.topic = r.Topics[0].TopicID // from version 7
		if r.Topics[0].ErrorCode != 0 {
			p.topic = [16]byte{}
		}
		p.batches, p.read, p.end, p.want = nil, nil, 0, p.rng.IntN(5)
		p.next(checkingEmpty)
	})
}

// fetch sends one Fetch that continues after the batches in p.read, and compares the result with what was
// written. The step repeats until the topic is read to its end.
func (p *TopicChurn) fetch() {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = -1
	req.MinBytes, req.MaxBytes = 1, 1<<20
	req.SessionEpoch = -1
	part := kmsg.NewFetchRequestTopicPartition()
	at := p.end
	if len(p.read) == 0 {
		at = 0
	} else if last, ok := lastBatch(p.read); ok {
		at = last.NextOffset()
	}
	part.FetchOffset, part.PartitionMaxBytes, part.CurrentLeaderEpoch = int64(at), 1<<20, -1
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.Partitions = p.name, append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	p.cluster.AskLeader(p.part(), nil, req, func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.FetchResponse)
		if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			p.retry(err, false) // a late fetch changes nothing
			return
		}
		got := r.Topics[0].Partitions[0]
		switch {
		// In a cluster, a node may not have learned of the topic yet.
		case got.ErrorCode == kafka.CodeUnknownTopic && p.cluster.Nodes() == 1:
			p.wrong(fmt.Sprintf("%s is unknown although it was created and not deleted", p.name))
		case got.ErrorCode != 0:
			p.handleError(got.ErrorCode, false)
			return
		case record.Offset(got.HighWatermark) != p.end:
			p.wrong(fmt.Sprintf("%s ends at %d, want %d", p.name, got.HighWatermark, p.end))
		}
		p.read = append(p.read, got.RecordBatches...)
		if !p.matches() {
			return
		}
		if last, ok := lastBatch(p.read); p.end > 0 && (!ok || last.NextOffset() < p.end) {
			p.retry(nil, false) // there is more
			return
		}
		p.read = nil
		if p.state == checkingEmpty {
			p.next(writing)
		} else {
			p.next(deleting)
		}
	})
}

// lastBatch returns the last of the valid batches at the start of b.
func lastBatch(b []byte) (last record.Batch, ok bool) {
	for len(b) > 0 {
		batch, rest, err := record.Cut(b)
		if err != nil {
			return last, ok
		}
		last, ok, b = batch, true, rest
	}
	return last, ok
}

// matches reports whether what was read is a prefix of what was written. It compares checksums that do not
// depend on the compression codec. On a mismatch it reports corruption to the Watcher and schedules a new
// read from the start.
func (p *TopicChurn) matches() bool {
	rest, at := p.read, record.Offset(0)
	for i := 0; len(rest) > 0; i++ {
		b, after, err := record.Cut(rest)
		if err == nil && (i >= len(p.batches) || b.BaseOffset() != at || cleanup.Checksum(b) != cleanup.Checksum(p.batches[i])) {
			err = errNotWritten
		}
		if err != nil {
			p.watch.Spoiled(history.Partition{Topic: p.name}, at, err.Error())
			p.read = nil
			p.retry(nil, false)
			return false
		}
		rest, at = after, b.NextOffset()
	}
	return true
}

// write retries one batch until it is acknowledged. Sequences start at 0 in every topic.
func (p *TopicChurn) write() {
	if len(p.batches) >= p.want {
		p.next(reading)
		return
	}
	// The batch depends only on p.values and p.end, so a retry builds the same one. The low two bits of a
	// value's number are its index in the batch.
	b := record.NewBuilder()
	for i := range 1 + p.values%3 {
		v := workloads.MakeValue(p.id, p.values<<2|i)
		b.Append(record.Timestamp(1_780_000_000_000), workloads.RecordKey(v), workloads.AppendPayload(nil, v, 100))
	}
	producer := p.producer
	producer.BaseSequence = record.Sequence(p.end)
	batch := b.Build(record.Options{Producer: &producer})
	req := kmsg.NewPtrProduceRequest()
	req.Acks = -1
	req.TimeoutMillis = int32(p.cluster.Timeout / time.Millisecond / 2)
	part := kmsg.NewProduceRequestTopicPartition()
	part.Records = bytes.Clone(batch)
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic, topic.Partitions = p.name, append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	if p.values%8 == 0 {
		p.sendMarker()
	}
	p.cluster.AskLeader(p.part(), nil, req, func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.ProduceResponse)
		if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			p.retry(err, true)
			return
		}
		got := r.Topics[0].Partitions[0]
		switch code := got.ErrorCode; {
		case code == kafka.CodeUnknownTopic && p.cluster.Nodes() == 1, code == kafka.CodeOutOfOrder, code == kafka.CodeDuplicate, code == kafka.CodeUnknownProducer:
			p.wrong(fmt.Sprintf("%s rejects sequence %d: %s", p.name, producer.BaseSequence, kafka.CodeName(code)))
		case code != 0:
			p.handleError(code, true)
		case record.Offset(got.BaseOffset) != p.end:
			p.wrong(fmt.Sprintf("%s has put a batch at %d, want %d", p.name, got.BaseOffset, p.end))
		default:
			p.batches = append(p.batches, batch)
			p.end += record.Offset(batch.Count())
			p.values++
			p.next(writing)
		}
	})
}

// sendMarker produces a transaction marker, which the broker must reject. The client does not
// wait, since the request must never have an effect.
func (p *TopicChurn) sendMarker() {
	const commit = "\x00\x00\x00\x01" // version 0, type 1
	b := record.NewBuilder().Append(record.Timestamp(1_780_000_000_000), []byte(commit), make([]byte, 6))
	part := kmsg.NewProduceRequestTopicPartition()
	part.Records = b.Build(record.Options{Control: true})
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic, topic.Partitions = p.name, append(topic.Partitions, part)
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 1000
	req.Topics = append(req.Topics, topic)
	p.cluster.AskLeader(p.part(), nil, req, func(resp kmsg.Response, _ error) {
		r, ok := resp.(*kmsg.ProduceResponse)
		if ok && len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 && r.Topics[0].Partitions[0].ErrorCode == 0 {
			p.cluster.Violate("Produce accepts a marker from a client")
		}
	})
}

// remove deletes the topic: by id if that is known and the request version has ids, and otherwise by name.
func (p *TopicChurn) remove() {
	topic := kmsg.NewDeleteTopicsRequestTopic()
	if topic.TopicID = p.topic; p.topic == [16]byte{} {
		topic.Topic = &p.name
	}
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis = 5000
	req.Topics = append(req.Topics, topic)
	req.TopicNames = []string{p.name} // before version 6
	p.cluster.Ask(req, func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.DeleteTopicsResponse)
		if !ok || len(r.Topics) != 1 {
			p.retry(err, req.Version < 6 || topic.Topic != nil)
			return
		}
		switch r.Topics[0].ErrorCode {
		case 0, kafka.CodeUnknownTopic, kafka.CodeUnknownTopicID: // an earlier attempt succeeded
		default:
			p.handleError(r.Topics[0].ErrorCode, req.Version < 6 || topic.Topic != nil)
			return
		}
		p.Passed++
		p.node = 0
		// There is no need to wait for other nodes if the name will change or there are none.
		if p.late || p.cluster.Nodes() == 1 {
			p.startOver()
		} else {
			p.next(awaitingDeletion)
		}
	})
}

// startOver begins the next topic, with the same name if that is safe.
func (p *TopicChurn) startOver() {
	if p.late {
		p.rename()
	} else {
		p.Again++
	}
	p.next(creating)
}

// awaitGone asks each node in turn whether it still knows the topic. Such a node would apply requests to
// the deleted one. Its name can be reused only when none does.
func (p *TopicChurn) awaitGone() {
	req := kmsg.NewPtrMetadataRequest()
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = &p.name
	req.Topics = append(req.Topics, topic)
	p.cluster.AskNode(p.node, req, func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.MetadataResponse)
		if !ok || len(r.Topics) != 1 || r.Topics[0].ErrorCode != kafka.CodeUnknownTopic {
			p.retry(nil, false)
			return
		}
		if p.node++; p.node < p.cluster.Nodes() {
			p.scheduleTurn(time.Millisecond)
			return
		}
		p.startOver()
	})
}
