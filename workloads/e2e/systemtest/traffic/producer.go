package traffic

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// burstRecords is the number of consecutive records that go to one partition.
const burstRecords = 4

// Producer writes to the partitions of a topic in turn, with acks=all, and retries
// until each record is acknowledged.
type Producer struct {
	Topic Topic

	t       testing.TB
	cluster *testcluster.Cluster
	client  *kgo.Client
	stop    context.CancelFunc
	running sync.WaitGroup

	// Between Start and Stop, only the producing goroutine may use these fields.
	sentRecords int
	timestamps  [][]int64 // Unix milliseconds, by partition and offset

	ackedBytes atomic.Int64
	failure    firstError
}

// NewProducer returns a stopped producer for an empty topic.
func NewProducer(t testing.TB, c *testcluster.Cluster, topic Topic) *Producer {
	client := c.Client(kgo.UnknownTopicRetries(-1), kgo.MaxBufferedRecords(2*burstRecords*topic.Partitions), kgo.ProducerLinger(20*time.Millisecond))
	return &Producer{Topic: topic, t: t, cluster: c, client: client, timestamps: make([][]int64, topic.Partitions)}
}

// Start produces in the background, no faster than the given rate.
func (p *Producer) Start(bytesPerSecond int64) { p.StartLimited(bytesPerSecond, math.MaxInt64) }

// StartLimited is Start, but sends no more once it has sent limitBytes.
func (p *Producer) StartLimited(bytesPerSecond, limitBytes int64) {
	ctx, cancel := context.WithCancel(p.t.Context())
	p.stop = cancel
	const ticksPerSecond = 10
	p.running.Go(func() {
		// This is a token bucket: each tick adds credit, in bytes, and each record uses some. An overdraft
		// is carried to the next tick.
		tick := time.Tick(time.Second / ticksPerSecond)
		var credit int64
		for ctx.Err() == nil {
			credit += bytesPerSecond / ticksPerSecond
			for credit > 0 && limitBytes > 0 && ctx.Err() == nil {
				size := p.send()
				credit -= size
				limitBytes -= size
			}
			<-tick
		}
	})
}

// send produces the next record and returns its size. It blocks while the client's buffer is full. This is
// the partition's only producer, so the record's offset must equal the number of records sent to the
// partition before it.
func (p *Producer) send() int64 {
	partition := p.sentRecords / burstRecords % p.Topic.Partitions
	offset := int64(len(p.timestamps[partition]))
	r := p.Topic.recordAt(int32(partition), offset)
	r.Timestamp = time.Now()
	p.sentRecords++
	p.timestamps[partition] = append(p.timestamps[partition], r.Timestamp.UnixMilli())
	size := int64(len(r.Key) + len(r.Value))
	p.client.Produce(p.t.Context(), r, func(r *kgo.Record, err error) {
		if err != nil || r.Offset != offset {
			p.failure.set(fmt.Errorf("produce to %s/%d at offset %d: got offset %d, error %v", r.Topic, partition, offset, r.Offset, err))
			return
		}
		p.ackedBytes.Add(size)
	})
	return size
}

// AckedBytes is the size of the keys and values acknowledged so far.
func (p *Producer) AckedBytes() int64 { return p.ackedBytes.Load() }

// AwaitAcked waits until AckedBytes reaches total. Only a stall times out.
func (p *Producer) AwaitAcked(total int64) {
	p.t.Helper()
	for acked := p.AckedBytes(); acked < total; acked = p.AckedBytes() {
		testcluster.Await(p.t, func() error {
			p.failure.failIfSet(p.t)
			if p.AckedBytes() == acked {
				return fmt.Errorf("the producer of %s is stalled at %d bytes", p.Topic.Name, acked)
			}
			return nil
		})
	}
}

// Stop stops producing and waits for all acknowledgements.
func (p *Producer) Stop() {
	p.t.Helper()
	p.stop()
	ctx, cancel := context.WithTimeout(p.t.Context(), testcluster.Timeout)
	defer cancel()
	flush := func() {
		if err := p.client.Flush(ctx); err != nil {
			p.t.Fatalf("%d records for %s are not acknowledged: %v", p.client.BufferedProduceRecords(), p.Topic.Name, err)
		}
	}
	flush() // unblocks send
	p.running.Wait()
	flush()
	p.failure.failIfSet(p.t)
}

// Close releases the connections of a stopped producer before the test ends.
func (p *Producer) Close() { p.client.Close() }

// Verify reads the topic of a stopped producer and returns its partitions. It fails the test if a record is
// wrong, or is missing although neither the compaction nor the retention in allowed could have removed it.
func (p *Producer) Verify(allowed Cleanup) []testcluster.Log {
	p.t.Helper()
	topic := p.Topic
	topic.Cleanup = allowed
	logs := p.cluster.Read(topic.Name)
	for partition, produced := range p.timestamps {
		if err := topic.checkLog(logs[partition], produced); err != nil {
			p.t.Fatalf("%s/%d: %v", topic.Name, partition, err)
		}
	}
	return logs
}

// firstError carries an error from a client's goroutines to the test's.
type firstError struct{ err atomic.Pointer[error] }

func (f *firstError) set(err error) { f.err.CompareAndSwap(nil, &err) }

func (f *firstError) failIfSet(t testing.TB) {
	t.Helper()
	if err := f.err.Load(); err != nil {
		t.Fatal(*err)
	}
}
