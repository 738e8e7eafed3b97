//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
	"github.com/pawlbroker/pawl/workloads/load"
)

// latencyWarmup is how long a fixed-rate load runs before its latencies count.
const latencyWarmup = 200 * time.Millisecond

// schedule says when each record of a fixed-rate load is due. The records of one
// millisecond are due together.
type schedule struct {
	start time.Time
	rate  int // records per second
	burst int // if set, this many records are due together
}

func (s schedule) dueTime(record int) time.Time {
	record -= record % max(s.burst, 1)
	millis := int64(record) * 1000 / int64(s.rate)
	return s.start.Add(time.Duration(millis) * time.Millisecond)
}

func (s schedule) recordsIn(d time.Duration) int { return int(d.Seconds() * float64(s.rate)) }

// send calls produce for each record when it is due, or at once if it is late.
func (s schedule) send(ctx context.Context, records int, produce func(record int)) {
	for i := 0; i < records && ctx.Err() == nil; i++ {
		// An idle Go program rounds time.Sleep up to a millisecond.
		for wait := time.Until(s.dueTime(i)); wait > 0; wait = time.Until(s.dueTime(i)) {
			unix.Nanosleep(new(unix.NsecToTimespec(int64(wait))), nil) // the loop handles EINTR
		}
		produce(i)
	}
}

// receive consumes and checks the records of send. A record's key is its number, which tells when it was due.
func (s schedule) receive(
	ctx context.Context, consumer *kgo.Client, records int, value func(record int) []byte, received func(record int, latency time.Duration),
) error {
	seen := make([]bool, records)
	for missing := records; missing > 0; {
		fetches := consumer.PollFetches(ctx)
		now := time.Now()
		if err := fetches.Err(); err != nil {
			return err
		}
		for record := range fetches.RecordsAll() {
			i := records // invalid, unless the key is a record number
			if len(record.Key) == 8 {
				i = int(binary.BigEndian.Uint64(record.Key))
			}
			if i < 0 || i >= records || seen[i] || !bytes.Equal(record.Value, value(i)) {
				return fmt.Errorf("partition %d offset %d: duplicate or altered record", record.Partition, record.Offset)
			}
			seen[i] = true
			missing--
			received(i, now.Sub(s.dueTime(i)))
		}
	}
	return nil
}

// runFixedRate produces rate records per second and consumes concurrently. It returns the sorted times
// from when each record was due until the consumer had it. A stall therefore counts
// against every record that it delays, even one that could not be sent meanwhile.
func (t *topic) runFixedRate(ctx context.Context, rate int, duration time.Duration) ([]time.Duration, load.Result, error) {
	return t.runFixedRateNotifying(ctx, rate, duration, func() {})
}

// runFixedRateNotifying is runFixedRate with a call of measured after each latency.
func (t *topic) runFixedRateNotifying(
	ctx context.Context, rate int, duration time.Duration, measured func(),
) (latencies []time.Duration, result load.Result, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	producer, consumer, err := t.newProducerAndConsumer(ctx)
	if err != nil {
		return nil, result, err
	}
	defer producer.Close()
	defer consumer.Close()

	sched := schedule{start: time.Now(), rate: rate}
	warmupRecords := sched.recordsIn(latencyWarmup)
	total := warmupRecords + max(sched.recordsIn(duration), 1)
	value := make([]byte, recordBytes)
	rand.Read(value)
	flushed := make(chan error, 1)
	go func() {
		sched.send(ctx, total, func(i int) {
			record := &kgo.Record{Partition: int32(i % t.partitions), Key: binary.BigEndian.AppendUint64(nil, uint64(i)), Value: value}
			producer.Produce(ctx, record, func(_ *kgo.Record, err error) {
				if err != nil {
					cancel(err)
				}
			})
		})
		flushed <- producer.Flush(ctx)
	}()

	err = sched.receive(ctx, consumer, total, func(int) []byte { return value }, func(record int, latency time.Duration) {
		if record >= warmupRecords {
			latencies = append(latencies, latency)
			measured()
		}
	})
	if err != nil {
		cancel(err)
	}

	flushErr := <-flushed
	result = load.Result{Elapsed: time.Since(sched.start), Records: int64(total), Bytes: int64(total) * recordBytes}
	slices.Sort(latencies)
	return latencies, result, cmp.Or(context.Cause(ctx), flushErr)
}

// newProducerAndConsumer returns a producer, and a consumer at the end of the topic, after a
// record has passed from one to the other through every partition.
func (t *topic) newProducerAndConsumer(ctx context.Context) (producer, consumer *kgo.Client, err error) {
	if producer, err = t.newClient(kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.ManualPartitioner())); err != nil {
		return nil, nil, err
	}
	probes := make([]*kgo.Record, t.partitions)
	for p := range probes {
		probes[p] = &kgo.Record{Partition: int32(p)}
	}
	if err = producer.ProduceSync(ctx, probes...).FirstErr(); err == nil {
		t.ackedRecords += int64(len(probes)) // verifyAcknowledged must count the probes too
		offsets := map[int32]kgo.Offset{}
		for _, probe := range probes {
			offsets[probe.Partition] = kgo.NewOffset().At(probe.Offset)
		}
		// A short wait lets partitions that miss the first fetch join soon.
		consumer, err = t.newClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{t.name: offsets}), kgo.FetchMaxWait(100*time.Millisecond))
	}
	for received := 0; err == nil && received < len(probes); {
		fetches := consumer.PollFetches(ctx)
		received += fetches.NumRecords()
		if err = fetches.Err(); err != nil {
			consumer.Close()
		}
	}
	if err != nil {
		producer.Close()
		return nil, nil, err
	}
	return producer, consumer, nil
}

// percentile returns, in milliseconds, the smallest of the sorted latencies that p
// percent do not exceed.
func percentile(sorted []time.Duration, p float64) float64 {
	perMille := int(math.Round(p * 10))
	// The rank is rounded up, and counts from 1.
	rank := max((len(sorted)*perMille+999)/1000, 1)
	return milliseconds(sorted[rank-1])
}

// endToEndLatency returns a benchmark that measures the percentiles of the time from producer to consumer. It runs at
// rateFactor times --rate, for durationFactor times --latency-duration. With larger factors it writes enough that the
// broker takes checkpoints during the measurement.
func endToEndLatency(rateFactor int, durationFactor time.Duration) driver {
	return func(ctx context.Context, t *topic) (results.Sample, error) {
		return t.measureLatency(ctx, rateFactor*t.options.rate, durationFactor*t.options.latencyDuration)
	}
}

func (t *topic) measureLatency(ctx context.Context, rate int, duration time.Duration) (results.Sample, error) {
	return t.meterLatency(ctx, func() ([]time.Duration, load.Result, error) { return t.runFixedRate(ctx, rate, duration) })
}

// meterLatency meters a load that returns sorted latencies, and adds their percentiles to the sample.
func (t *topic) meterLatency(ctx context.Context, run func() ([]time.Duration, load.Result, error)) (results.Sample, error) {
	var latencies []time.Duration
	s, _, err := t.meterProduce(ctx, func() (r load.Result, err error) {
		latencies, r, err = run()
		return r, err
	})
	if err != nil {
		return nil, err
	}
	for _, p := range results.Percentiles {
		s[results.Percentile(p)] = percentile(latencies, p)
	}
	return s, nil
}
