package script

import (
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
)

// retriableBatches is the number of a producer's last batches whose retries a partition recognizes.
const retriableBatches = 5

type storedBatch struct {
	batch record.Batch
	base  record.Offset
}

// sequenceModel is an idempotent producer, whose BaseSequence is that of its next batch.
type sequenceModel struct {
	record.Producer
	stored []storedBatch // in this epoch and this incarnation of the topic
}

// sendSequences has two idempotent producers repeat, skip and restart sequences, while their records are compacted or
// deleted and the topic is created again.
func sendSequences(e *env) {
	e.unmodelled = true // the script's own model suffices
	e.bootForClients(1, e.drawTrash())
	e.configure(topic, "cleanup.policy", pick(e.rng, "delete", "compact,delete"))
	var producers [2]sequenceModel
	var end record.Offset
	for i := range producers {
		p := &producers[i]
		p.ID = record.ProducerID(e.request(1, kafka.InitProducerIDRequest()).(*kmsg.InitProducerIDResponse).ProducerID)
		if end > 0 { // only an empty partition requires sequence 0
			p.BaseSequence = math.MaxInt32 - record.Sequence(e.rng.IntN(6))
		}
		end = p.write(e, end)
	}
	for range 30 {
		p := &producers[e.rng.IntN(2)]
		switch e.rng.IntN(16) {
		case 0, 1:
			p.Epoch, p.BaseSequence, p.stored = p.Epoch+1, 0, nil
			end = p.write(e, end)
		case 2, 3:
			e.request(1, kafka.DeleteRecordsRequest(firstPartition, end, waitLimit))
		case 4:
			e.RunFor(200 * time.Millisecond)
		case 5: // producers know topics by name, and continue their sequences
			e.request(1, kafka.DeleteTopicRequest(topic))
			e.create(topic, 1, 1)
			producers[0].stored, producers[1].stored = nil, nil
			end = producers[1].write(e, producers[0].write(e, 0))
		default:
			end = p.write(e, end)
		}
		e.maybeReload()
		p.misbehave(e)
		p.checkDescription(e)
	}
}

func (e *env) sequencedBatch(p record.Producer, records int) record.Batch {
	return e.drawBatch(record.Options{Producer: &p}, slices.Repeat([]record.Timestamp{e.Clocks.Now()}, records)...)
}

// write appends the next batch at the log's end, and returns the new end.
func (p *sequenceModel) write(e *env, end record.Offset) record.Offset {
	b := e.sequencedBatch(p.Producer, 1+e.rng.IntN(3))
	e.appendAt(kafka.ProduceRequest(firstPartition, b, waitLimit), end, nil)
	p.stored = append(p.stored, storedBatch{b, end})
	p.BaseSequence = p.BaseSequence.Add(b.Count())
	return end + record.Offset(b.Count())
}

// misbehave sends a retry and an invalid batch, neither of which may be appended.
func (p *sequenceModel) misbehave(e *env) {
	age := min(len(p.stored), 1+e.rng.IntN(retriableBatches))
	old := p.stored[len(p.stored)-age]
	e.appendAt(kafka.ProduceRequest(firstPartition, old.batch, waitLimit), old.base, nil)

	wrong, want := p.Producer, kerr.OutOfOrderSequenceNumber
	switch roll := e.rng.IntN(4); {
	case roll == 0 && p.Epoch > 0:
		wrong.Epoch, want = p.Epoch-1, kerr.InvalidProducerEpoch
	case roll == 1:
		wrong.Epoch, wrong.BaseSequence = p.Epoch+1, max(p.BaseSequence, 1)
	case roll == 2:
		wrong.BaseSequence = old.batch.BaseSequence() // but with more records
	default:
		wrong.BaseSequence = p.BaseSequence.Add(1)
	}
	e.request(1, kafka.ProduceRequest(firstPartition, e.sequencedBatch(wrong, 4), waitLimit), want)
}

func (p *sequenceModel) checkDescription(e *env) {
	req := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{0}}}}
	var got []any
	for _, active := range e.request(1, req).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers {
		if active.ProducerID == int64(p.ID) {
			got = append(got, active.ProducerEpoch, active.LastSequence)
		}
	}
	e.requireEqual("a producer's epoch and last sequence", got, []any{p.Epoch, p.stored[len(p.stored)-1].batch.LastSequence()})
}
