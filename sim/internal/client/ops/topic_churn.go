package ops

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/client/sequential"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// TopicChurn creates, writes, reads and deletes a topic over and over under one name. As the topic's only
// client, it knows exactly what the topic must hold: in particular, no records or producer state of the
// deleted topic of that name. Each turn attempts one churnStep.
//
// A timed-out request that names the topic could still reach the next topic of that name, so after one the
// client changes the name.
type TopicChurn struct {
	k        *kernel.Kernel
	client   *sequential.Client
	watcher  kafka.Watcher
	id       history.Client
	violate  func(what string) // reports a violation
	template kafka.NewTopic

	name          string
	namesUsed     int
	topicID       [16]byte // zero if it is not known
	mayArriveLate bool     // a timed-out request may still arrive
	step          churnStep
	failures      int // consecutive failures of the current step; see unsentFailures

	producer     record.Producer
	batchesAcked uint64         // counts acknowledged batches, to make values unique
	batches      []record.Batch // that the topic must hold
	expectedEnd  record.Offset  // expected log end offset
	batchesRead  int            // how many of batches have been read back
	position     record.Offset  // the offset after those

	// ProducerExpires makes the client abandon a topic after a failed write, whose retry could be stored twice.
	ProducerExpires bool
	// Passed counts the deleted topics.
	Passed int64
	// Again counts the deleted topics whose name was reused.
	Again int64
}

var (
	errNotWritten = errors.New("a batch that was not written to this topic")
	errStepFailed = errors.New("the response does not complete the step")
	errNextNode   = errors.New("the step continues at the next node")
)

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
	tc := &TopicChurn{k: k, client: sequential.New(c, turns, cfg.MaxPause), id: id, watcher: watcher, violate: violate, template: template}
	tc.useNewName()
	tc.client.Unfinished = func() bool { return !tc.Idle() }
	tc.client.Go(tc.run)
	return tc
}

// Retire makes the client create no more topics.
func (tc *TopicChurn) Retire() { tc.client.Retire() }

// Idle reports whether the client has finished: it is retired, and is not working on a topic.
func (tc *TopicChurn) Idle() bool { return tc.client.Retired() && tc.step <= creating }

func (tc *TopicChurn) useNewName() {
	tc.name = fmt.Sprintf("passing-%d", tc.namesUsed)
	tc.mayArriveLate = false
	tc.namesUsed++
}

// HandleEvent implements kernel.Handler.
func (tc *TopicChurn) HandleEvent(what kernel.EventType, arg uint64) {
	tc.client.HandleEvent(what, arg)
}

func (tc *TopicChurn) run() {
	tc.perform(initializing, tc.initProducerID)
	for {
		tc.perform(creating, tc.createTopic)
		batches := tc.client.Rand.IntN(5)
		if tc.perform(checkingEmpty, tc.fetch) && tc.writeBatches(batches) {
			tc.perform(reading, tc.fetch)
		}
		tc.perform(deleting, tc.deleteTopic)
		tc.Passed++
		if !tc.mayArriveLate && (tc.client.Conns.Nodes() == 1 || tc.awaitDeletion()) {
			tc.Again++
		} else {
			tc.useNewName()
		}
	}
}

// perform makes one attempt per turn, and reports whether one has succeeded. It gives up after maxFailures, except in
// the steps that the client cannot do without.
func (tc *TopicChurn) perform(step churnStep, attempt func() error) bool {
	tc.step, tc.failures = step, 0
	maxPause := tc.client.MaxPause
	if step != initializing {
		maxPause += time.Millisecond
	}
	for required := step <= creating || step == deleting; required || tc.failures <= maxFailures; {
		tc.nextTurn(maxPause)
		maxPause = 50 * time.Millisecond
		switch err := attempt(); {
		case err == nil:
			return true
		case errors.Is(err, errNextNode):
			maxPause = time.Millisecond
		case errors.Is(err, kafka.ErrNotSent):
			tc.failures += unsentFailures
		case errors.Is(err, errStepFailed):
			tc.failures++
		}
	}
	return false
}

// nextTurn blocks until the next turn. It ends the thread if the client has finished by then.
func (tc *TopicChurn) nextTurn(maxPause time.Duration) {
	tc.client.ScheduleTurn(kernel.Between(tc.client.Rand, 0, maxPause))
	tc.client.AwaitTurn()
	tc.client.BeginTurn()
	tc.client.Describe(tc.step.String())
	tc.k.Trace.Event(tc.client.Conns.Name, "passing", uint64(tc.step), uint64(tc.namesUsed), uint64(len(tc.batches)))
}

// partition returns the topic's only partition.
func (tc *TopicChurn) partition() history.Partition { return history.Partition{Topic: tc.name} }

// mayStillApply reports whether a failed request can yet take effect.
func mayStillApply(resp kmsg.Response, err error) bool {
	code := kafka.ErrorCode(resp)
	return errors.Is(err, kafka.ErrNoResponse) || code == kafka.CodeTimedOut || code == kafka.CodeUnknownServer
}

func (tc *TopicChurn) initProducerID() (err error) {
	tc.producer, err = tc.client.InitProducerID(tc.watcher)
	return err
}

func (tc *TopicChurn) createTopic() error {
	topic := tc.template
	topic.Name = tc.name
	resp, err := tc.client.Send(topic.Request())
	if err != nil {
		return err // a late request is harmless: it creates this topic or its successor
	}
	r := resp.(*kmsg.CreateTopicsResponse)
	if len(r.Topics) != 1 || r.Topics[0].ErrorCode != 0 && r.Topics[0].ErrorCode != kafka.CodeTopicExists {
		return errStepFailed
	}
	tc.client.Conns.InvalidateLeader(tc.partition()) // forget the previous topic's leader and id
	tc.topicID = r.Topics[0].TopicID                 // from version 7
	if r.Topics[0].ErrorCode != 0 {
		tc.topicID = [16]byte{}
	}
	tc.batches, tc.expectedEnd = nil, 0
	tc.batchesRead, tc.position = 0, 0
	return nil
}

// fetch reads on, and compares the batches with those written, by checksums that do not depend on the compression
// codec. It succeeds at the end of the topic. After a mismatch it starts over.
func (tc *TopicChurn) fetch() error {
	resp, err := tc.client.SendToLeader(tc.partition(), kafka.FetchRequest(tc.partition(), tc.position, 1<<20))
	got := kafka.FetchedPartition(resp)
	switch {
	case got == nil:
		return cmp.Or(err, errStepFailed)
	// In a cluster, a node may not have learned of the topic yet.
	case got.ErrorCode == kafka.CodeUnknownTopic && tc.client.Conns.Nodes() == 1:
		tc.violate(fmt.Sprintf("%s is unknown although it was created and not deleted", tc.name))
	case got.ErrorCode != 0:
		return errStepFailed
	case record.Offset(got.HighWatermark) != tc.expectedEnd:
		tc.violate(fmt.Sprintf("%s ends at %d, want %d", tc.name, got.HighWatermark, tc.expectedEnd))
	}
	for data := got.RecordBatches; len(data) > 0; tc.batchesRead++ {
		b, rest, err := record.Cut(data)
		unread := tc.batches[tc.batchesRead:]
		if err == nil && (len(unread) == 0 || b.BaseOffset() != tc.position || cleanup.Checksum(b) != cleanup.Checksum(unread[0])) {
			err = errNotWritten
		}
		if err != nil {
			tc.watcher.Spoiled(tc.partition(), tc.position, err.Error())
			tc.batchesRead, tc.position = 0, 0
			return errStepFailed
		}
		data, tc.position = rest, b.NextOffset()
	}
	if tc.position < tc.expectedEnd {
		return errStepFailed
	}
	return nil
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

// writeBatches writes n batches and then pauses for a turn. It reports whether all were acknowledged.
func (tc *TopicChurn) writeBatches(n int) bool {
	for range n {
		if !tc.perform(writing, tc.write) {
			return false
		}
	}
	return tc.perform(writing, func() error { return nil })
}

// write sends the next batch. Sequences start at 0 in every topic.
func (tc *TopicChurn) write() error {
	batch := tc.nextBatch()
	if tc.ProducerExpires {
		tc.failures = maxFailures + 1
	}
	if tc.batchesAcked%8 == 0 {
		tc.client.Go(tc.sendMarker)
	}
	resp, err := tc.client.SendToLeader(tc.partition(), kafka.ProduceRequest(tc.partition(), batch, tc.client.Conns.Timeout/2))
	tc.mayArriveLate = tc.mayArriveLate || mayStillApply(resp, err)
	got := kafka.ProducedPartition(resp)
	if got == nil {
		return cmp.Or(err, errStepFailed)
	}
	code := got.ErrorCode
	topicIsLost := code == kafka.CodeUnknownTopic && tc.client.Conns.Nodes() == 1
	isSequenceError := code == kafka.CodeOutOfOrderSequence || code == kafka.CodeDuplicateSequence || code == kafka.CodeUnknownProducer
	switch {
	case topicIsLost || isSequenceError:
		tc.violate(fmt.Sprintf("%s rejects sequence %d: %s", tc.name, batch.BaseSequence(), kafka.CodeName(code)))
		tc.client.Exit()
	case code != 0:
		return errStepFailed
	case record.Offset(got.BaseOffset) != tc.expectedEnd:
		tc.violate(fmt.Sprintf("%s has put a batch at %d, want %d", tc.name, got.BaseOffset, tc.expectedEnd))
		tc.client.Exit()
	}
	tc.batches = append(tc.batches, batch)
	tc.expectedEnd += record.Offset(batch.Count())
	tc.batchesAcked++
	return nil
}

// sendMarker produces a transaction marker, which the broker must reject. The client does not
// wait, since the request must never have an effect.
func (tc *TopicChurn) sendMarker() {
	const commit = "\x00\x00\x00\x01" // version 0, type 1
	b := record.NewBuilder().Append(churnTimestamp, []byte(commit), make([]byte, 6))
	req := kafka.ProduceRequest(tc.partition(), b.Build(record.Options{Control: true}), time.Second)
	resp, _ := tc.client.SendToLeader(tc.partition(), req)
	if got := kafka.ProducedPartition(resp); got != nil && got.ErrorCode == 0 {
		tc.client.Conns.Violate("Produce accepts a marker from a client")
	}
}

// deleteTopic deletes the topic: by id if that is known and the request version has ids, and otherwise by name.
func (tc *TopicChurn) deleteTopic() error {
	req := kafka.DeleteTopicRequest(tc.name)
	if tc.topicID != [16]byte{} {
		req.Topics[0] = kmsg.DeleteTopicsRequestTopic{TopicID: tc.topicID}
	}
	resp, err := tc.client.Send(req)
	const firstVersionWithIDs = 6
	byName := req.Version < firstVersionWithIDs || req.Topics[0].Topic != nil
	tc.mayArriveLate = tc.mayArriveLate || byName && mayStillApply(resp, err)
	r, ok := resp.(*kmsg.DeleteTopicsResponse)
	if !ok || len(r.Topics) != 1 {
		return cmp.Or(err, errStepFailed)
	}
	switch r.Topics[0].ErrorCode {
	case 0, kafka.CodeUnknownTopic, kafka.CodeUnknownTopicID: // an earlier attempt succeeded
		return nil
	}
	return errStepFailed
}

// awaitDeletion asks each node in turn whether it still knows the topic. Such a node would apply requests to
// the deleted one. Its name can be reused only when none does.
func (tc *TopicChurn) awaitDeletion() (gone bool) {
	node := 0
	return tc.perform(awaitingDeletion, func() error {
		resp, _ := tc.client.SendToNode(node, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &tc.name}}})
		r, ok := resp.(*kmsg.MetadataResponse)
		if !ok || len(r.Topics) != 1 || r.Topics[0].ErrorCode != kafka.CodeUnknownTopic {
			return errStepFailed
		}
		if node++; node < tc.client.Conns.Nodes() {
			return errNextNode
		}
		return nil
	})
}
