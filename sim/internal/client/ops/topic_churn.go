package ops

import (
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
	k        *kernel.Kernel
	cluster  *kafka.Cluster
	watcher  kafka.Watcher
	cfg      kafka.Config
	turns    *schedule.Turns
	rng      *rand.Rand // of this turn
	id       history.Client
	violate  func(what string) // reports a violation
	template kafka.NewTopic

	name          string
	namesUsed     int
	topicID       [16]byte // zero if it is not known
	mayArriveLate bool     // a timed-out request may still arrive
	step          churnStep
	failures      int // consecutive failures of the current step; see unsentFailures
	nextNode      int // the next to be asked whether the topic is gone
	retired       bool

	producer       record.Producer
	batchesAcked   uint64         // counts acknowledged batches, to make values unique
	batches        []record.Batch // that the topic must hold
	batchesToWrite int
	expectedEnd    record.Offset // expected log end offset
	fetched        []byte        // batches fetched so far in the current step

	// ProducerExpires makes the client abandon a topic after a failed write, whose retry could be stored twice.
	ProducerExpires bool
	// Passed counts the deleted topics.
	Passed int64
	// Again counts the deleted topics whose name was reused.
	Again int64
}

// The values of the byName argument of retry and handleError. A request that arrives late is harmful only if it
// changes the topic and identifies it by name.
const (
	harmlessIfLate = false
	harmfulIfLate  = true // the request could change the next topic of that name
)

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
	return [...]string{
		"ask for a producer id", "create a topic", "see that it is empty",
		"append to it", "read it", "delete it", "see that it is gone",
	}[s]
}

const (
	// maxFailures is the number of consecutive failures after which a topic is abandoned.
	maxFailures = 40
	// unsentFailures is the number of failures that an unsent request counts as. It took a whole timeout.
	unsentFailures = 5
	// churnTimestamp is the timestamp of all records. It is fixed, so that a retry builds the same batch.
	churnTimestamp record.Timestamp = 1_780_000_000_000
)

// NewTopicChurn starts a client that reports violations to violate.
func NewTopicChurn(k *kernel.Kernel, c *kafka.Cluster, turns *schedule.Turns, id history.Client,
	template kafka.NewTopic, watcher kafka.Watcher, cfg kafka.Config, violate func(string)) *TopicChurn {
	tc := &TopicChurn{k: k, cluster: c, id: id, watcher: watcher, cfg: cfg, turns: turns, rng: turns.Random(),
		violate: violate, template: template}
	tc.useNewName()
	tc.scheduleTurn(cfg.MaxPause)
	return tc
}

// Retire makes the client create no more topics.
func (tc *TopicChurn) Retire() { tc.retired = true }

// Idle reports whether the client has finished: it is retired, and is not working on a topic.
func (tc *TopicChurn) Idle() bool { return tc.retired && tc.step <= creating }

func (tc *TopicChurn) useNewName() {
	tc.name = fmt.Sprintf("passing-%d", tc.namesUsed)
	tc.mayArriveLate = false
	tc.namesUsed++
}

func (tc *TopicChurn) scheduleTurn(maxPause time.Duration) {
	tc.turns.Schedule(kernel.Between(tc.rng, 0, maxPause), tc, 0)
}

// scheduleStep schedules a step.
func (tc *TopicChurn) scheduleStep(step churnStep) {
	tc.step = step
	tc.failures = 0
	tc.scheduleTurn(tc.cfg.MaxPause + time.Millisecond)
}

// retry schedules the same step again, or abandons the topic after too many failures. err is the
// connection's error, or nil if the step failed in another way. byName says that the failed request
// identified the topic by name and changes it, so that it could affect the next topic of that name if it
// arrives late.
func (tc *TopicChurn) retry(err error, byName bool) {
	switch {
	case errors.Is(err, kafka.ErrNoResponse):
		tc.mayArriveLate = tc.mayArriveLate || byName
	case errors.Is(err, kafka.ErrNotSent):
		tc.failures += unsentFailures
	case err == nil:
		tc.failures++
	}
	// If some node cannot confirm the deletion, continue under a new name.
	if tc.failures > maxFailures && tc.step == awaitingDeletion {
		tc.useNewName()
		tc.scheduleStep(creating)
		return
	}
	// If the topic cannot be read or written, delete it. The other steps are retried without a limit.
	if tc.failures > maxFailures && tc.step > creating && tc.step < deleting {
		tc.scheduleStep(deleting)
		return
	}
	tc.scheduleTurn(50 * time.Millisecond)
}

// Happen runs one turn, which attempts the current step. It implements kernel.Handler.
func (tc *TopicChurn) Happen(kernel.EventType, uint64) {
	if tc.Idle() {
		return
	}
	tc.rng = tc.turns.Begin()
	tc.turns.Record(tc.step)
	tc.k.Trace.Event(tc.cluster.Name, "passing", uint64(tc.step), uint64(tc.namesUsed), uint64(len(tc.batches)))
	switch tc.step {
	case initializing:
		tc.initProducerID()
	case creating:
		tc.createTopic()
	case checkingEmpty, reading:
		tc.fetch()
	case writing:
		tc.write()
	case deleting:
		tc.deleteTopic()
	case awaitingDeletion:
		tc.awaitDeletion()
	}
}

// partition returns the topic's only partition.
func (tc *TopicChurn) partition() history.Partition { return history.Partition{Topic: tc.name} }

// handleError retries after an error code. After REQUEST_TIMED_OUT or UNKNOWN_SERVER_ERROR the request may
// still take effect. byName is as in retry.
func (tc *TopicChurn) handleError(code int16, byName bool) {
	if _, moved := kafka.Classify(code); moved {
		tc.cluster.InvalidateLeader(tc.partition())
	}
	if code == kafka.CodeTimedOut || code == kafka.CodeUnknownServer {
		tc.mayArriveLate = tc.mayArriveLate || byName
	}
	tc.retry(nil, byName)
}

func (tc *TopicChurn) initProducerID() {
	tc.cluster.Send(kafka.InitProducerIDRequest(), func(resp kmsg.Response, err error) {
		if r, ok := resp.(*kmsg.InitProducerIDResponse); ok && r.ErrorCode == 0 {
			tc.producer = record.Producer{ID: record.ProducerID(r.ProducerID), Epoch: record.ProducerEpoch(r.ProducerEpoch)}
			tc.watcher.Issued(tc.producer.ID, tc.producer.Epoch)
			tc.scheduleStep(creating)
			return
		}
		tc.retry(err, harmlessIfLate)
	})
}

func (tc *TopicChurn) createTopic() {
	topic := tc.template
	topic.Name = tc.name
	req := topic.Request()
	tc.cluster.Send(req, func(resp kmsg.Response, err error) {
		// A late request is harmless: it creates this topic or its successor.
		if err != nil {
			tc.retry(err, harmlessIfLate)
			return
		}
		r := resp.(*kmsg.CreateTopicsResponse)
		if len(r.Topics) != 1 || r.Topics[0].ErrorCode != 0 && r.Topics[0].ErrorCode != kafka.CodeTopicExists {
			tc.retry(nil, harmlessIfLate)
			return
		}
		tc.cluster.InvalidateLeader(tc.partition()) // forget the previous topic's leader and id
		tc.topicID = r.Topics[0].TopicID            // from version 7
		if r.Topics[0].ErrorCode != 0 {
			tc.topicID = [16]byte{}
		}
		tc.batches, tc.fetched = nil, nil
		tc.expectedEnd = 0
		tc.batchesToWrite = tc.rng.IntN(5)
		tc.scheduleStep(checkingEmpty)
	})
}

// fetch sends one Fetch that continues after the batches fetched so far, and compares the result with what was
// written. The step repeats until the topic is read to its end.
func (tc *TopicChurn) fetch() {
	var offset record.Offset
	if last, ok := lastBatch(tc.fetched); ok {
		offset = last.NextOffset()
	}
	req := kafka.FetchRequest(tc.partition(), offset, 1<<20)
	tc.cluster.SendToLeader(tc.partition(), nil, req, func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.FetchResponse)
		if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			tc.retry(err, harmlessIfLate) // a late fetch changes nothing
			return
		}
		tc.handleFetch(&r.Topics[0].Partitions[0])
	})
}

// handleFetch checks a fetched partition, and moves on to the next step once all of it is read.
func (tc *TopicChurn) handleFetch(got *kmsg.FetchResponseTopicPartition) {
	switch {
	// In a cluster, a node may not have learned of the topic yet.
	case got.ErrorCode == kafka.CodeUnknownTopic && tc.cluster.Nodes() == 1:
		tc.violate(fmt.Sprintf("%s is unknown although it was created and not deleted", tc.name))
	case got.ErrorCode != 0:
		tc.handleError(got.ErrorCode, harmlessIfLate)
		return
	case record.Offset(got.HighWatermark) != tc.expectedEnd:
		tc.violate(fmt.Sprintf("%s ends at %d, want %d", tc.name, got.HighWatermark, tc.expectedEnd))
	}
	tc.fetched = append(tc.fetched, got.RecordBatches...)
	valid := tc.verifyFetched()
	if !valid {
		return
	}
	last, hasBatches := lastBatch(tc.fetched)
	if tc.expectedEnd > 0 && (!hasBatches || last.NextOffset() < tc.expectedEnd) {
		tc.retry(nil, harmlessIfLate) // there is more
		return
	}
	tc.fetched = nil
	if tc.step == checkingEmpty {
		tc.scheduleStep(writing)
	} else {
		tc.scheduleStep(deleting)
	}
}

// lastBatch returns the last of the valid batches at the start of b.
func lastBatch(b []byte) (last record.Batch, ok bool) {
	for len(b) > 0 {
		batch, rest, err := record.Cut(b)
		if err != nil {
			return last, ok
		}
		last, ok = batch, true
		b = rest
	}
	return last, ok
}

// verifyFetched reports whether what was read is a prefix of what was written. It compares checksums that do not
// depend on the compression codec. On a mismatch it reports corruption to the Watcher and schedules a new
// read from the start.
func (tc *TopicChurn) verifyFetched() bool {
	rest := tc.fetched
	var offset record.Offset
	for i := 0; len(rest) > 0; i++ {
		b, after, err := record.Cut(rest)
		if err == nil && (i >= len(tc.batches) || b.BaseOffset() != offset || cleanup.Checksum(b) != cleanup.Checksum(tc.batches[i])) {
			err = errNotWritten
		}
		if err != nil {
			tc.watcher.Spoiled(history.Partition{Topic: tc.name}, offset, err.Error())
			tc.fetched = nil
			tc.retry(nil, harmlessIfLate)
			return false
		}
		rest = after
		offset = b.NextOffset()
	}
	return true
}

// nextBatch returns the batch to write. It depends only on what has been acknowledged, so a retry builds the same one.
func (tc *TopicChurn) nextBatch() record.Batch {
	// The low two bits of a value's number are its index in the batch.
	b := record.NewBuilder()
	for i := range 1 + tc.batchesAcked%3 {
		v := workloads.MakeValue(tc.id, tc.batchesAcked<<2|i)
		b.Append(churnTimestamp, workloads.RecordKey(v), workloads.AppendPayload(nil, v, 100))
	}
	producer := tc.producer
	producer.BaseSequence = record.Sequence(tc.expectedEnd)
	return b.Build(record.Options{Producer: &producer})
}

// write retries one batch until it is acknowledged. Sequences start at 0 in every topic.
func (tc *TopicChurn) write() {
	if len(tc.batches) >= tc.batchesToWrite {
		tc.scheduleStep(reading)
		return
	}
	batch := tc.nextBatch()
	if tc.ProducerExpires {
		tc.failures = maxFailures + 1
	}
	req := kafka.ProduceRequest(tc.partition(), batch, tc.cluster.Timeout/2)
	if tc.batchesAcked%8 == 0 {
		tc.sendMarker()
	}
	tc.cluster.SendToLeader(tc.partition(), nil, req, func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.ProduceResponse)
		if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			tc.retry(err, harmfulIfLate)
			return
		}
		got := r.Topics[0].Partitions[0]
		code := got.ErrorCode
		topicIsLost := code == kafka.CodeUnknownTopic && tc.cluster.Nodes() == 1
		isSequenceError := code == kafka.CodeOutOfOrderSequence || code == kafka.CodeDuplicateSequence || code == kafka.CodeUnknownProducer
		switch {
		case topicIsLost || isSequenceError:
			tc.violate(fmt.Sprintf("%s rejects sequence %d: %s", tc.name, batch.BaseSequence(), kafka.CodeName(code)))
		case code != 0:
			tc.handleError(code, harmfulIfLate)
		case record.Offset(got.BaseOffset) != tc.expectedEnd:
			tc.violate(fmt.Sprintf("%s has put a batch at %d, want %d", tc.name, got.BaseOffset, tc.expectedEnd))
		default:
			tc.batches = append(tc.batches, batch)
			tc.expectedEnd += record.Offset(batch.Count())
			tc.batchesAcked++
			tc.scheduleStep(writing)
		}
	})
}

// sendMarker produces a transaction marker, which the broker must reject. The client does not
// wait, since the request must never have an effect.
func (tc *TopicChurn) sendMarker() {
	const commit = "\x00\x00\x00\x01" // version 0, type 1
	b := record.NewBuilder().Append(churnTimestamp, []byte(commit), make([]byte, 6))
	req := kafka.ProduceRequest(tc.partition(), b.Build(record.Options{Control: true}), time.Second)
	tc.cluster.SendToLeader(tc.partition(), nil, req, func(resp kmsg.Response, _ error) {
		r, ok := resp.(*kmsg.ProduceResponse)
		if ok && len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 && r.Topics[0].Partitions[0].ErrorCode == 0 {
			tc.cluster.Violate("Produce accepts a marker from a client")
		}
	})
}

// deleteTopic deletes the topic: by id if that is known and the request version has ids, and otherwise by name.
func (tc *TopicChurn) deleteTopic() {
	topic := kmsg.NewDeleteTopicsRequestTopic()
	topic.TopicID = tc.topicID
	if tc.topicID == [16]byte{} {
		topic.Topic = &tc.name
	}
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis = 5000
	req.Topics = append(req.Topics, topic)
	req.TopicNames = []string{tc.name} // before version 6
	tc.cluster.Send(req, func(resp kmsg.Response, err error) {
		const firstVersionWithIDs = 6
		byName := req.Version < firstVersionWithIDs || topic.Topic != nil
		r, ok := resp.(*kmsg.DeleteTopicsResponse)
		if !ok || len(r.Topics) != 1 {
			tc.retry(err, byName)
			return
		}
		switch r.Topics[0].ErrorCode {
		case 0, kafka.CodeUnknownTopic, kafka.CodeUnknownTopicID: // an earlier attempt succeeded
		default:
			tc.handleError(r.Topics[0].ErrorCode, byName)
			return
		}
		tc.Passed++
		tc.nextNode = 0
		// There is no need to wait for other nodes if the name will change or there are none.
		if tc.mayArriveLate || tc.cluster.Nodes() == 1 {
			tc.startOver()
		} else {
			tc.scheduleStep(awaitingDeletion)
		}
	})
}

// startOver begins the next topic, with the same name if that is safe.
func (tc *TopicChurn) startOver() {
	if tc.mayArriveLate {
		tc.useNewName()
	} else {
		tc.Again++
	}
	tc.scheduleStep(creating)
}

// awaitDeletion asks each node in turn whether it still knows the topic. Such a node would apply requests to
// the deleted one. Its name can be reused only when none does.
func (tc *TopicChurn) awaitDeletion() {
	req := kmsg.NewPtrMetadataRequest()
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = &tc.name
	req.Topics = append(req.Topics, topic)
	tc.cluster.SendToNode(tc.nextNode, req, func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.MetadataResponse)
		if !ok || len(r.Topics) != 1 || r.Topics[0].ErrorCode != kafka.CodeUnknownTopic {
			tc.retry(nil, harmlessIfLate)
			return
		}
		tc.nextNode++
		if tc.nextNode < tc.cluster.Nodes() {
			tc.scheduleTurn(time.Millisecond)
			return
		}
		tc.startOver()
	})
}
