package chaoscmd

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/textfile"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/recordjson"
)

const (
	// feedInterval is the time between bursts of input. Bursts give the program batches for a fault to split.
	feedInterval = 500 * time.Millisecond
	maxLineBytes = 1_000_000
	maxFileBytes = 256 << 20
)

// generate returns the record at a position of the generated input.
func generate(position int) *kgo.Record {
	const keys = 100
	id := strconv.Itoa(position + 1)
	r := kgo.KeyStringRecord(fmt.Sprint("key-", position%keys), `{"id":`+id+`}`)
	r.Headers = []kgo.RecordHeader{{Key: "id", Value: []byte(id)}}
	return r
}

// readRecords reads the input from a file. It skips blank lines.
func readRecords(path string, check func(*kgo.Record) error) (records []*kgo.Record, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	limited := &io.LimitedReader{R: file, N: maxFileBytes + 1}
	lines := bufio.NewScanner(textfile.NewReader(limited))
	lines.Buffer(nil, maxLineBytes)
	number := 1
	for ; lines.Scan() && limited.N > 0; number++ {
		r := &kgo.Record{Value: bytes.Clone(lines.Bytes())}
		if len(bytes.TrimSpace(r.Value)) == 0 {
			continue
		}
		if recordjson.HasTag(r.Value) {
			if r, err = recordjson.Parse(r.Value); err != nil {
				return nil, fmt.Errorf("%s:%d: %w", path, number, err)
			}
		}
		if err := check(r); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", path, number, err)
		}
		records = append(records, r)
	}
	switch err := lines.Err(); {
	case limited.N == 0:
		return nil, fmt.Errorf("%s is larger than %d MiB", path, maxFileBytes>>20)
	case errors.Is(err, bufio.ErrTooLong):
		return nil, fmt.Errorf("%s:%d: the line is longer than %d bytes", path, number, maxLineBytes)
	case err != nil:
		return nil, fmt.Errorf("%s:%d: %w", path, number, err)
	case len(records) == 0:
		return nil, fmt.Errorf("%s has no records", path)
	}
	return records, nil
}

// feed produces the input until stop is closed or the file ends. It bypasses the relay.
func (r *run) feed(ctx context.Context, stop <-chan struct{}) error {
	const backoff = 250 * time.Millisecond
	client, err := kgo.NewClient(kgo.WithContext(ctx), kgo.SeedBrokers(r.cluster.Addrs()...), kgo.DefaultProduceTopic(r.input),
		kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)), kgo.ProducerBatchMaxBytes(1<<20),
		kgo.ProducerBatchCompression(kgo.NoCompression()), // some clients have no codecs
		kgo.UnknownTopicRetries(-1), kgo.AlwaysRetryEOF(), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(backoff), kgo.RetryBackoffFn(func(int) time.Duration { return backoff }))
	if err != nil {
		return err
	}
	defer client.Close()
	var failure atomic.Pointer[error]
	sent := 0
	produceUpTo := func(end int) {
		for ; sent < end; sent++ {
			client.Produce(ctx, r.record(sent), func(_ *kgo.Record, err error) {
				if err != nil {
					failure.CompareAndSwap(nil, &err)
				}
			})
		}
	}
	for start, stopped := time.Now(), false; !stopped && (r.records == nil || sent < len(r.records)); {
		produceUpTo(r.recordsDue(time.Since(start) + feedInterval))
		select {
		case <-stop:
			stopped = true
		case <-time.After(feedInterval):
		}
	}
	produceUpTo(len(r.records))
	r.inputEnded.Store(true)
	if err := client.Flush(ctx); err != nil || failure.Load() == nil {
		return err
	}
	return *failure.Load()
}

// recordsDue returns the length of the input after some time.
func (o *options) recordsDue(elapsed time.Duration) int {
	if o.records == nil {
		return int(elapsed.Seconds() * float64(o.rate))
	}
	return int(math.Ceil(min(elapsed.Seconds()/o.duration.Seconds(), 1) * float64(len(o.records))))
}

func (o *options) record(position int) *kgo.Record {
	if o.records == nil {
		return generate(position)
	}
	return new(*o.records[position]) // the producer changes it
}
