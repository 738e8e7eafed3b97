// Package txnbench measures the transactions of any Kafka-protocol cluster through
// franz-go.
package txnbench

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/server/franz"
)

const (
	smallRecordBytes = 100
	bulkRecordBytes  = 1024
	commitInterval   = 100 * time.Millisecond
	// bulkRounds is how often the two bulk producers alternate, so that a change in
	// the speed of the disk affects both.
	bulkRounds = 3
)

// Config describes a run. The topic must exist and be empty.
type Config struct {
	Connect    func(context.Context, ...kgo.Opt) (*kgo.Client, error)
	Topic      string
	Partitions int32
	Producers  int           // of the concurrent measurement
	Warmup     time.Duration // before each measurement
	Duration   time.Duration // of each measurement
}

// Result holds the measurements. A small transaction writes one record to each
// partition.
type Result struct {
	SerialPerSecond     float64 `json:"serial_transactions_per_second"`
	ConcurrentPerSecond float64 `json:"concurrent_transactions_per_second"`
	// Visibility is the time from the commit call until a read_committed consumer
	// has all records of a small transaction.
	VisibilityP50 time.Duration `json:"visibility_p50_ns"`
	VisibilityP99 time.Duration `json:"visibility_p99_ns"`
	// The throughput of one producer, without transactions and with a commit every 100 ms.
	IdempotentMBPerSecond    float64 `json:"idempotent_mb_per_second"`
	TransactionalMBPerSecond float64 `json:"transactional_mb_per_second"`
}

// Run takes the measurements one after another.
func Run(ctx context.Context, c Config) (r Result, err error) {
	defer func() {
		if errors.Is(err, kgo.ErrClientClosed) { // the end of ctx closes the clients
			err = cmp.Or(ctx.Err(), err)
		}
	}()
	if r.ConcurrentPerSecond, err = c.measureSmallTxnRate(ctx, c.Producers); err != nil {
		return r, err
	}
	if r.SerialPerSecond, err = c.measureSmallTxnRate(ctx, 1); err != nil {
		return r, err
	}
	samples, err := c.measureVisibility(ctx)
	if err != nil {
		return r, err
	}
	slices.Sort(samples)
	r.VisibilityP50 = samples[len(samples)/2]
	r.VisibilityP99 = samples[len(samples)*99/100]

	c.Warmup, c.Duration = c.Warmup/bulkRounds, c.Duration/bulkRounds
	for range bulkRounds {
		idempotent, idempotentErr := c.measureThroughput(ctx, false)
		transactional, transactionalErr := c.measureThroughput(ctx, true)
		if err := cmp.Or(idempotentErr, transactionalErr); err != nil {
			return r, err
		}
		r.IdempotentMBPerSecond += idempotent / bulkRounds
		r.TransactionalMBPerSecond += transactional / bulkRounds
	}
	return r, nil
}

func (c Config) newProducer(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	client, err := c.Connect(ctx, append(opts, kgo.WithContext(ctx), kgo.DefaultProduceTopic(c.Topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1))...)
	if err != nil {
		return nil, err
	}
	franz.CloseOnCancel(ctx, client)
	return client, nil
}

func (c Config) transactionalID(i int) kgo.Opt {
	return kgo.TransactionalID(fmt.Sprintf("%s-%d", c.Topic, i))
}

// repeat calls step for a duration, and at least once. It returns the calls per second.
func repeat(duration time.Duration, step func() error) (float64, error) {
	start := time.Now()
	for calls := 1.0; ; calls++ {
		if err := step(); err != nil {
			return 0, err
		}
		if elapsed := time.Since(start); elapsed > duration {
			return calls / elapsed.Seconds(), nil
		}
	}
}

// writeSmall begins a small transaction and waits until its records are acknowledged.
func (c Config) writeSmall(ctx context.Context, client *kgo.Client, key []byte) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	var records []*kgo.Record
	for p := range c.Partitions {
		records = append(records, &kgo.Record{Partition: p, Key: key, Value: make([]byte, smallRecordBytes)})
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// measureSmallTxnRate returns the small transactions per second that the given number of concurrent producers commit
// in total.
func (c Config) measureSmallTxnRate(ctx context.Context, producers int) (total float64, err error) {
	clients := make([]*kgo.Client, producers)
	for i := range clients {
		if clients[i], err = c.newProducer(ctx, c.transactionalID(i)); err != nil {
			return 0, err
		}
		defer clients[i].Close()
	}
	rates, errs := make([]float64, producers), make([]error, producers)
	// The rates of the second run overwrite those of the warm-up.
	for _, duration := range []time.Duration{c.Warmup, c.Duration} {
		var wg sync.WaitGroup
		for i, client := range clients {
			wg.Go(func() {
				rates[i], errs[i] = repeat(duration, func() error {
					if err := c.writeSmall(ctx, client, nil); err != nil {
						return err
					}
					return client.EndTransaction(ctx, kgo.TryCommit)
				})
			})
		}
		wg.Wait()
		if err := cmp.Or(errs...); err != nil {
			return 0, err
		}
	}
	for _, rate := range rates {
		total += rate
	}
	return total, nil
}

// measureVisibility runs small transactions one at a time. For each it returns the time from the commit call until
// the same client has consumed all of its records with read_committed.
func (c Config) measureVisibility(ctx context.Context) (samples []time.Duration, err error) {
	client, err := c.newProducer(ctx, c.transactionalID(0), kgo.ConsumeTopics(c.Topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	step := func() error {
		// The key distinguishes these records from those of earlier measurements.
		if err := c.writeSmall(ctx, client, []byte("visibility")); err != nil {
			return err
		}
		start := time.Now()
		if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
			return err
		}
		for missing := c.Partitions; missing > 0; {
			fetches := client.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return err
			}
			for r := range fetches.RecordsAll() {
				if r.Key != nil {
					missing--
				}
			}
		}
		samples = append(samples, time.Since(start))
		return nil
	}
	if _, err := repeat(c.Warmup, step); err != nil {
		return nil, err
	}
	samples = nil
	_, err = repeat(c.Duration, step)
	return samples, err
}

// measureThroughput returns the MB/s of one bulk producer.
func (c Config) measureThroughput(ctx context.Context, transactional bool) (float64, error) {
	var opts []kgo.Opt
	if transactional {
		opts = append(opts, c.transactionalID(0))
	}
	client, err := c.newProducer(ctx, opts...)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	value := make([]byte, bulkRecordBytes)
	rand.Read(value)
	var records int64
	// write produces round-robin to the partitions for the duration, counts in records, and waits for the
	// acknowledgements.
	write := func(duration time.Duration) error {
		promise := kgo.AbortingFirstErrPromise(client)
		for start := time.Now(); time.Since(start) <= duration && ctx.Err() == nil; records++ {
			client.Produce(ctx, &kgo.Record{Partition: int32(records % int64(c.Partitions)), Value: value}, promise.Promise())
		}
		if err := client.Flush(ctx); err != nil {
			return err
		}
		return cmp.Or(promise.Err(), ctx.Err())
	}
	run := write
	if transactional {
		run = func(duration time.Duration) error {
			_, err := repeat(duration, func() error {
				if err := client.BeginTransaction(); err != nil {
					return err
				}
				if err := write(commitInterval); err != nil {
					return err
				}
				return client.EndTransaction(ctx, kgo.TryCommit)
			})
			return err
		}
	}
	if err := run(c.Warmup); err != nil {
		return 0, err
	}
	records = 0
	start := time.Now()
	err = run(c.Duration)
	return float64(records) * bulkRecordBytes / 1e6 / time.Since(start).Seconds(), err
}
