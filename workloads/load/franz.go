package load

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// This file has the drivers that use franz-go. They share one structure. A goroutine runs the load, adds
// the results to a loadStats, and closes the channel done when it has finished. Meanwhile the caller's
// goroutine waits for done in window.measure, which times the run.
//
// The window is the measured period. window.allowsSend says whether another record may be sent, and
// window.includes whether a result counts. If window.count is not 0, the run ends after that many records
// instead of after a time.

// options returns the franz-go options for the load, followed by extra.
func (c Config) options(extra []kgo.Opt) []kgo.Opt {
	acks := kgo.AllISRAcks()
	opts := []kgo.Opt{
		kgo.SeedBrokers(c.Brokers...),
		kgo.DisableClientMetrics(),
		kgo.DefaultProduceTopic(c.Topic),
	}
	switch c.Acks {
	case 0:
		acks = kgo.NoAck()
	case 1:
		acks = kgo.LeaderAck()
	}
	// Idempotence requires acks=all.
	if c.Acks != -1 {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	opts = append(opts, kgo.RequiredAcks(acks))
	return append(opts, extra...)
}

// randomBytes returns pseudo-random bytes that are the same in every run.
func randomBytes(size int) []byte {
	var seed [32]byte
	value := make([]byte, size)
	rand.NewChaCha8(seed).Read(value)
	return value
}

// FranzProduce produces records through franz-go as fast as the client accepts them. Latency is
// measured from the Produce call to its callback, so it includes queueing in the client.
func FranzProduce(ctx context.Context, cfg Config, extra ...kgo.Opt) (Result, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return Result{}, err
	}
	client, err := kgo.NewClient(cfg.options(extra)...)
	if err != nil {
		return Result{}, err
	}
	defer client.Close()
	if err := ping(ctx, client); err != nil {
		return Result{}, err
	}
	value := randomBytes(cfg.RecordSize)
	win := cfg.window()
	var stats loadStats
	done := make(chan struct{})
	go func() {
		defer close(done)
		var sent int64
		for {
			now := time.Now()
			if stats.firstErr.Load() != nil || ctx.Err() != nil || !win.allowsSend(now, sent) {
				break
			}
			if win.count > 0 && sent == win.count {
				break
			}
			sent++
			record := &kgo.Record{Value: value}
			if cfg.Keyed {
				record.Key = binary.BigEndian.AppendUint64(nil, uint64(sent))
			}
			client.Produce(ctx, record, func(r *kgo.Record, err error) {
				stats.add(win, now, int64(len(r.Value)), err)
			})
		}
		if err := client.Flush(ctx); err != nil {
			stats.firstErr.CompareAndSwap(nil, &err)
		}
	}()
	elapsed := win.measure(cfg.Begin, cfg.End, done)
	return stats.result(ctx, elapsed, "produce to "+cfg.Topic)
}

// FranzLatency produces one record at a time, with a linger of 0, and waits for its acknowledgement.
// interval is the time between records; a slow acknowledgement delays the next one.
func FranzLatency(ctx context.Context, cfg Config, interval time.Duration, extra ...kgo.Opt) (Result, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return Result{}, err
	}
	client, err := kgo.NewClient(append(cfg.options(extra), kgo.ProducerLinger(0))...)
	if err != nil {
		return Result{}, err
	}
	defer client.Close()
	if err := ping(ctx, client); err != nil {
		return Result{}, err
	}
	value := randomBytes(cfg.RecordSize)
	win := cfg.window()
	var stats loadStats
	done := make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for sent := int64(0); ; sent++ {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
			now := time.Now()
			if !win.allowsSend(now, sent) || (win.count > 0 && sent == win.count) {
				return
			}
			err := client.ProduceSync(ctx, &kgo.Record{Value: value}).FirstErr()
			stats.add(win, now, int64(len(value)), err)
			if err != nil {
				return
			}
		}
	}()
	elapsed := win.measure(cfg.Begin, cfg.End, done)
	r, err := stats.result(ctx, elapsed, "produce to "+cfg.Topic)
	r.Requests = r.Records // each request has one record
	return r, err
}

// FranzConsume reads the topic from its start, repeatedly, until the run ends. It measures no latency.
func FranzConsume(ctx context.Context, cfg Config, extra ...kgo.Opt) (Result, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return Result{}, err
	}
	end, err := countOffsets(ctx, cfg, extra)
	if err != nil {
		return Result{}, err
	}
	if end == 0 {
		return Result{}, fmt.Errorf("consume %s: %w: the topic is empty", cfg.Topic, io.EOF)
	}
	win := cfg.window()
	var stats loadStats
	done := make(chan struct{})
	go func() {
		defer close(done)
		for !win.hasEnded(time.Now()) && ctx.Err() == nil && stats.firstErr.Load() == nil {
			if more := consumeOnce(ctx, cfg, win, end, &stats, extra); !more {
				return
			}
		}
	}()
	elapsed := win.measure(cfg.Begin, cfg.End, done)
	return stats.result(ctx, elapsed, "consume "+cfg.Topic)
}

// consumeOnce reads the whole topic with a new client, and reports whether the run continues. end is the
// number of records in the topic. It updates stats without the lock, since it is the only writer.
func consumeOnce(ctx context.Context, cfg Config, win window, end int64, stats *loadStats, extra []kgo.Opt) bool {
	client, err := kgo.NewClient(append(cfg.options(extra),
		kgo.ConsumeTopics(cfg.Topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		stats.firstErr.CompareAndSwap(nil, &err)
		return false
	}
	defer client.Close()
	for read := int64(0); read < end; {
		fetches := client.PollFetches(ctx)
		for _, e := range fetches.Errors() {
			err := fmt.Errorf("partition %d: %w", e.Partition, e.Err)
			stats.firstErr.CompareAndSwap(nil, &err)
			return false
		}
		now := time.Now()
		var records, bytes int64
		fetches.EachRecord(func(r *kgo.Record) {
			records++
			bytes += int64(len(r.Value))
		})
		read += records
		if win.includes(now) {
			stats.records += records
			stats.bytes += bytes
		}
		if win.hasEnded(now) || (win.count > 0 && stats.records >= win.count) {
			return false
		}
	}
	return true
}

// countOffsets returns the number of offsets in a topic, which is its record count unless it has gaps.
func countOffsets(ctx context.Context, cfg Config, extra []kgo.Opt) (int64, error) {
	client, err := kgo.NewClient(cfg.options(extra)...)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	return sumOffsetRanges(ctx, client, cfg.Topic)
}

// ping fails if no broker is reachable. Without it, the client would retry forever.
func ping(ctx context.Context, client *kgo.Client) error {
	if err := client.Ping(ctx); err != nil {
		return fmt.Errorf("reach a broker: %w", err)
	}
	return nil
}

// loadStats accumulates the results of a franz-go driver. add is safe for concurrent use.
type loadStats struct {
	firstErr  atomic.Pointer[error] // the first error, which ends the run
	mu        sync.Mutex
	latencies []time.Duration

	records, bytes int64
}

// add records the result of one record that was sent at sentAt.
func (t *loadStats) add(win window, sentAt time.Time, bytes int64, err error) {
	now := time.Now()
	if err != nil {
		t.firstErr.CompareAndSwap(nil, &err)
		return
	}
	if !win.includes(now) {
		return
	}
	t.mu.Lock()
	t.records++
	t.bytes += bytes
	t.latencies = append(t.latencies, now.Sub(sentAt))
	t.mu.Unlock()
}

// result returns the totals or the first error, with what as its prefix. An expired deadline of ctx is not
// in itself an error.
func (t *loadStats) result(ctx context.Context, elapsed time.Duration, what string) (Result, error) {
	if err := t.firstErr.Load(); err != nil {
		return Result{}, fmt.Errorf("%s: %w", what, *err)
	}
	if err := ctx.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return Result{}, fmt.Errorf("%s: %w", what, err)
	}
	return Result{
		Elapsed: elapsed, Records: t.records, Bytes: t.bytes, Latency: latencyOf(t.latencies),
	}, nil
}

// sumOffsetRanges sums the offset ranges of a topic's partitions.
func sumOffsetRanges(ctx context.Context, client *kgo.Client, topic string) (total int64, err error) {
	admin := kadm.NewClient(client)
	starts, err := admin.ListStartOffsets(ctx, topic)
	if err == nil {
		err = starts.Error()
	}
	if err != nil {
		return 0, fmt.Errorf("start of %s: %w", topic, err)
	}
	ends, err := admin.ListEndOffsets(ctx, topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return 0, fmt.Errorf("end of %s: %w", topic, err)
	}
	ends.Each(func(end kadm.ListedOffset) {
		if start, ok := starts.Lookup(topic, end.Partition); ok {
			total += end.Offset - start.Offset
		}
	})
	return total, nil
}
