//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/disk"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
	"github.com/pawlbroker/pawl/workloads/load"
)

// This file has the drivers of the workloads that produce as fast as possible. A driver runs its workload once against
// a topic, and returns the measurements.

// rawLoad is a load of pre-encoded produce requests with one batch each.
type rawLoad struct {
	batchRecords, recordBytes int // records per batch, and the size of each record
	connections, depth        int // depth is the number of requests in flight on each connection
	lz4, zstd                 bool
}

var (
	bulkLoad   = rawLoad{batchRecords: largeBatchRecords, recordBytes: recordBytes, connections: 4, depth: 1}
	lz4Load    = rawLoad{batchRecords: largeBatchRecords, recordBytes: recordBytes, connections: 4, depth: 1, lz4: true}
	zstdLoad   = rawLoad{batchRecords: largeBatchRecords, recordBytes: recordBytes, connections: 4, depth: 1, zstd: true}
	spreadLoad = rawLoad{batchRecords: smallBatchRecords, recordBytes: recordBytes, connections: 64, depth: 1}
	smallLoad  = rawLoad{batchRecords: 1, recordBytes: smallRecordBytes, connections: 64, depth: 4}
	// pipelinedLoad has the Java producer's default of max.in.flight.requests.per.connection.
	pipelinedLoad = rawLoad{batchRecords: largeBatchRecords, recordBytes: recordBytes, connections: 4, depth: 5}
)

// bufferedRecords gives franz-go the 32 MiB buffer of the Java producer.
const bufferedRecords = 32 << 20 / recordBytes

func (t *topic) rawConfig(l rawLoad) load.Config {
	cfg := t.loadConfig()
	cfg.Records = l.batchRecords
	cfg.RecordSize = l.recordBytes
	cfg.Depth = l.depth
	cfg.LZ4, cfg.Zstd = l.lz4, l.zstd
	// Every node gets the same number of connections.
	nodes := t.deployment.nodes
	cfg.Connections = (l.connections + nodes - 1) / nodes * nodes
	return cfg
}

// rawProduce returns a driver that sends the load l for --duration.
func rawProduce(l rawLoad) driver {
	return func(ctx context.Context, t *topic) (results.Sample, error) {
		s, _, err := t.meterProduce(ctx, func() (load.Result, error) { return load.Produce(ctx, t.rawConfig(l)) })
		return s, err
	}
}

// franzProduce returns a driver that produces with the franz-go client, in uncompressed batches of at
// most batchBytes.
func franzProduce(batchBytes int32, keyed bool) driver {
	return func(ctx context.Context, t *topic) (results.Sample, error) {
		cfg := t.loadConfig()
		cfg.Keyed = keyed
		s, _, err := t.meterProduce(ctx, func() (load.Result, error) { return produceBatches(ctx, cfg, batchBytes) })
		return s, err
	}
}

func produceBatches(ctx context.Context, cfg load.Config, batchBytes int32) (load.Result, error) {
	return load.FranzProduce(ctx, cfg, kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(batchBytes), kgo.MaxBufferedRecords(bufferedRecords))
}

// flushedProduce produces keyed batches of 16 KiB for --sustained-duration. Its time includes writing what is then
// left in the page cache, so it shows how much of a disk's bandwidth reaches the producer.
func flushedProduce(ctx context.Context, t *topic) (results.Sample, error) {
	cfg := t.loadConfig()
	cfg.Keyed = true
	if !t.measureOptions.isWarmUp {
		cfg.Duration = t.options.sustainedDuration
	}
	s, _, err := t.meterProduce(ctx, func() (load.Result, error) {
		r, err := produceBatches(ctx, cfg, 16<<10)
		start := time.Now()
		err = cmp.Or(err, disk.Sync(t.deployment.Dir))
		r.Elapsed += time.Since(start)
		return r, err
	})
	return s, err
}

// singleProduce sends one small record at a time, each as soon as the previous one is acknowledged.
func singleProduce(ctx context.Context, t *topic) (results.Sample, error) {
	cfg := t.loadConfig()
	cfg.RecordSize = smallRecordBytes
	s, _, err := t.meterProduce(ctx, func() (load.Result, error) {
		// The minimum interval between records is 1 ns, which is no pause.
		return load.FranzLatency(ctx, cfg, time.Nanosecond, kgo.ProducerBatchCompression(kgo.NoCompression()))
	})
	return s, err
}

// writeUnmeasured produces about totalBytes without measuring.
func (t *topic) writeUnmeasured(ctx context.Context, l rawLoad, totalBytes int64) error {
	cfg := t.rawConfig(l)
	cfg.Count = max(totalBytes/int64(l.batchRecords*l.recordBytes), 1)
	r, err := load.Produce(ctx, cfg)
	t.ackedRecords += r.Records
	return err
}

// sustainedWarmupFactor is how many times the retention size is written before a sustained measurement.
const sustainedWarmupFactor = 2

// sustainedProduce first writes until the page cache no longer absorbs the load and retention has replaced the first
// segments, and measures from then on.
func sustainedProduce(l rawLoad) driver {
	return func(ctx context.Context, t *topic) (results.Sample, error) { return t.measureSustained(ctx, l) }
}

// measureSustained implements sustainedProduce. --retention-mib is divided among all replicas of all partitions.
func (t *topic) measureSustained(ctx context.Context, l rawLoad) (results.Sample, error) {
	replicaBytes := (t.options.retentionMiB << 20) / int64(t.deployment.nodes)
	if err := t.setRetention(ctx, replicaBytes); err != nil {
		return nil, err
	}
	if err := t.writeUnmeasured(ctx, l, sustainedWarmupFactor*replicaBytes); err != nil {
		return nil, err
	}
	cfg := t.rawConfig(l)
	cfg.Duration = t.options.sustainedDuration
	t.measureOptions.steadyState = true
	sample, result, err := t.meterProduce(ctx, func() (load.Result, error) { return load.Produce(ctx, cfg) })
	if err != nil {
		return nil, err
	}
	sample[results.AckP99] = milliseconds(result.Latency.P99)
	return sample, t.awaitRetention(ctx) // the measurement is valid only with deletions
}

const minSegmentBytes, maxSegmentBytes = 1 << 20, 1 << 30

// setRetention limits one replica of each partition to replicaBytes in total.
func (t *topic) setRetention(ctx context.Context, replicaBytes int64) error {
	partitionBytes := replicaBytes / int64(t.partitions)
	// A partition holds up to one segment more than retention.bytes.
	segmentBytes := min(max(partitionBytes/4, minSegmentBytes), maxSegmentBytes)
	return errors.Join(
		t.setConfig(ctx, t.name, "segment.bytes", fmt.Sprint(segmentBytes)),
		t.setConfig(ctx, t.name, "retention.bytes", fmt.Sprint(max(partitionBytes-segmentBytes, 1))),
	)
}

// awaitRetention waits until retention has deleted records in some partition.
func (t *topic) awaitRetention(ctx context.Context) error {
	return retryUntilSuccess(ctx, func() error {
		starts, err := t.admin.ListStartOffsets(ctx, t.name)
		for _, start := range starts[t.name] {
			if start.Err == nil && start.Offset > 0 {
				return nil
			}
		}
		return cmp.Or(err, errors.New("retention has deleted nothing"))
	})
}
