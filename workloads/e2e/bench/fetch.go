//go:build linux

package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/disk"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
	"github.com/pawlbroker/pawl/workloads/load"
)

// This file has the drivers of the workloads that read.

// newFiller returns a function that writes --data-mib / divisor to a topic and reads it back, checking
// every CRC and offset.
func newFiller(batchRecords int, divisor int64) func(context.Context, *topic) error {
	return func(ctx context.Context, t *topic) error {
		// Keep about 256 records in flight on each connection, and at least one request.
		l := rawLoad{batchRecords: batchRecords, recordBytes: recordBytes, connections: 4, depth: max(256/batchRecords, 1)}
		totalBytes := (t.options.dataMiB << 20) / divisor
		if err := t.writeUnmeasured(ctx, l, totalBytes); err != nil {
			return err
		}
		_, err := t.readAll(ctx, true)
		return err
	}
}

// readAll fetches the topic once, with a connection for each partition. If verifyBatches is set, it checks
// the CRC and the offsets of every batch.
func (t *topic) readAll(ctx context.Context, verifyBatches bool) (load.Result, error) {
	cfg := t.loadConfig()
	cfg.Once = true
	cfg.Verify = verifyBatches
	r, err := load.Fetch(ctx, cfg)
	if err == nil && r.Records != t.ackedRecords {
		err = fmt.Errorf("fetched %d records of %d", r.Records, t.ackedRecords)
	}
	return r, err
}

// cachedFetch measures fetches from the page cache. It does not check CRCs, which would make the
// client the bottleneck.
func cachedFetch(ctx context.Context, t *topic) (results.Sample, error) {
	// An unmeasured first pass brings the topic into the page cache.
	if _, err := t.readAll(ctx, false); err != nil {
		return nil, err
	}
	cfg := t.loadConfig()
	cfg.Connections = t.partitions
	s, _, err := t.meter(ctx, reading, func() (load.Result, error) { return load.Fetch(ctx, cfg) })
	return s, err
}

// coldFetch measures fetches from disk. It reads the topic repeatedly for --duration, because one pass
// is short and noisy.
func coldFetch(ctx context.Context, t *topic) (results.Sample, error) {
	s, _, err := t.meter(ctx, reading, func() (load.Result, error) {
		return t.readCold(ctx, func(total load.Result) bool { return total.Elapsed >= t.options.duration })
	})
	return s, err
}

// readCold repeatedly evicts the topic from the page cache and reads all of it, until done returns
// true. Evicting is not timed.
func (t *topic) readCold(ctx context.Context, done func(total load.Result) bool) (total load.Result, err error) {
	files, err := t.files(ctx)
	for err == nil {
		for _, file := range files {
			err = cmp.Or(err, disk.Evict(file))
		}
		r, readErr := t.readAll(ctx, true)
		total.Elapsed += r.Elapsed
		total.Records += r.Records
		total.Bytes += r.Bytes
		err = cmp.Or(err, readErr)
		if done(total) {
			break
		}
	}
	return total, err
}

// consumerGroups measures from the start of ten new groups until each has read the
// topic and committed its offsets.
func consumerGroups(ctx context.Context, t *topic) (results.Sample, error) {
	const groups = 10
	// The first group of a cluster creates the offsets topic.
	if _, err := t.consumeAsGroup(ctx); err != nil {
		return nil, err
	}
	s, _, err := t.meter(ctx, reading, func() (load.Result, error) {
		return runConcurrently(groups, func(int) (load.Result, error) { return t.consumeAsGroup(ctx) })
	})
	return s, err
}

// consumeAsGroup reads the whole topic as the only member of a new group, checks that the offsets are
// consecutive, and commits them.
func (t *topic) consumeAsGroup(ctx context.Context) (result load.Result, err error) {
	client, err := t.newClient(kgo.ConsumerGroup(rand.Text()), kgo.ConsumeTopics(t.name))
	if err != nil {
		return result, err
	}
	defer client.Close()
	nextOffsets := make([]int64, t.partitions)
	for result.Records < t.ackedRecords {
		fetches := client.PollFetches(ctx)
		// The client joins again while a new cluster's coordinator is loading.
		if err := fetches.Err(); err != nil && !kerr.IsRetriable(err) {
			return result, err
		}
		for record := range fetches.RecordsAll() {
			if record.Offset != nextOffsets[record.Partition] {
				return result, fmt.Errorf("partition %d: got offset %d, want %d", record.Partition, record.Offset, nextOffsets[record.Partition])
			}
			nextOffsets[record.Partition]++
			result.Records++
			result.Bytes += int64(len(record.Value))
		}
	}
	return result, client.CommitUncommittedOffsets(ctx)
}

// runConcurrently runs n loads and adds them up over the time until the last has ended.
func runConcurrently(n int, run func(i int) (load.Result, error)) (total load.Result, err error) {
	var group sync.WaitGroup
	parts, errs := make([]load.Result, n), make([]error, n)
	start := time.Now()
	for i := range n {
		group.Go(func() { parts[i], errs[i] = run(i) })
	}
	group.Wait()
	total.Elapsed = time.Since(start)
	for _, r := range parts {
		total.Requests += r.Requests
		total.Records += r.Records
		total.Bytes += r.Bytes
	}
	return total, cmp.Or(errs...)
}
