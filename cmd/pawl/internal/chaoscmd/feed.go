package chaoscmd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// feedInterval is the time between bursts of input. Bursts give the program batches for a fault to split.
const feedInterval = 500 * time.Millisecond

// feeder produces the input. It bypasses the relay.
type feeder struct {
	*run
	client  *kgo.Client
	failure atomic.Pointer[error]
	aborted []*kgo.Record // only for the goroutine of the injector

	mu    sync.Mutex
	taken int // the position of the next record
}

func (r *run) newProducer(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	const backoff = 250 * time.Millisecond
	return kgo.NewClient(append(opts, kgo.WithContext(ctx), kgo.SeedBrokers(r.cluster.Addrs()...),
		kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)), kgo.ProducerBatchMaxBytes(1<<20),
		kgo.ProducerBatchCompression(kgo.NoCompression()), // some clients have no codecs
		kgo.UnknownTopicRetries(-1), kgo.AlwaysRetryEOF(), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(backoff), kgo.RetryBackoffFn(func(int) time.Duration { return backoff }))...)
}

// feed produces the input until stop is closed or the file ends.
func (f *feeder) feed(ctx context.Context, stop <-chan struct{}) error {
	var due float64
	for start, stopped := time.Now(), false; !stopped && (f.records == nil || f.count() < len(f.records)); {
		if f.records == nil {
			due = (time.Since(start) + feedInterval).Seconds() * float64(f.rate)
		} else {
			// The rest of the file is spread over the rest of the schedule, so some is left however long that stops.
			left := max(f.duration-f.injector.Elapsed(), feedInterval)
			if f.awaitingRecovery.Load() {
				left += time.Minute // these waits must leave input for the later faults
			}
			total := float64(len(f.records))
			due = min(due+(total-due)*feedInterval.Seconds()/left.Seconds(), total)
		}
		f.produceUpTo(ctx, int(math.Ceil(due)))
		select {
		case <-stop:
			stopped = true
		case <-time.After(feedInterval):
		}
	}
	f.produceUpTo(ctx, len(f.records))
	f.inputEnded.Store(true)
	return f.flush(ctx)
}

// produceUpTo does nothing while the input is paused.
func (f *feeder) produceUpTo(ctx context.Context, end int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for ; f.taken < end && !f.work.isPaused.Load() && ctx.Err() == nil; f.taken++ {
		record, err := f.encodedRecord(f.taken)
		if err != nil {
			f.failure.CompareAndSwap(nil, new(fmt.Errorf("record %d: %w", f.taken+1, err)))
			continue
		}
		f.client.Produce(ctx, record, func(record *kgo.Record, err error) {
			if err != nil {
				f.failure.CompareAndSwap(nil, &err)
				return
			}
			f.work.noteInput(record)
		})
	}
}

func (f *feeder) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.taken
}

// flush waits until the records that were taken are written, and returns the first failure.
func (f *feeder) flush(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, max(f.timeout, time.Minute))
	defer cancel()
	if err := f.client.Flush(ctx); err != nil || f.failure.Load() == nil {
		return err
	}
	return *f.failure.Load()
}

// abortSome writes the next records in a transaction, and aborts it. The cluster must be healthy, since a transaction
// that stayed open would stall the program.
func (f *feeder) abortSome(ctx context.Context) error {
	const maxRecords, fileShare = 3, 20
	if !f.abortsInput {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	count := maxRecords
	if f.records != nil { // it never takes the last record
		count = min(count, (len(f.records)-f.taken+fileShare-2)/fileShare)
	}
	ctx, cancel := context.WithTimeout(ctx, max(f.timeout, time.Minute))
	defer cancel()
	client, err := f.newProducer(ctx, kgo.TransactionalID("pawl-chaos-input"))
	if err != nil {
		return err
	}
	defer client.Close()
	err = client.BeginTransaction()
	for ; count > 0 && err == nil; count-- {
		var record *kgo.Record
		if record, err = f.encodedRecord(f.taken); err == nil {
			err = client.ProduceSync(ctx, record).FirstErr()
			f.aborted, f.taken = append(f.aborted, record), f.taken+1
		}
	}
	if err = errors.Join(err, client.EndTransaction(ctx, kgo.TryAbort)); err != nil {
		return fmt.Errorf("--aborted-input: %w", err)
	}
	return nil
}
