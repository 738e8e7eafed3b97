//go:build linux

package main

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
	"github.com/pawlbroker/pawl/workloads/load"
)

// This file has the drivers that kill the brokers and start them again. The page cache survives that. A driver is a
// function that runs one workload against a topic and returns its measurements.

// restartAfter returns a driver that sends the load l for --sustained-duration, and then measures a restart.
func restartAfter(l rawLoad) driver {
	return func(ctx context.Context, t *topic) (results.Sample, error) {
		cfg := t.rawConfig(l)
		cfg.Duration = t.options.sustainedDuration
		written, err := load.Produce(ctx, cfg)
		if err != nil {
			return nil, err
		}
		took, err := t.restart(ctx)
		if err != nil {
			return nil, err
		}
		return results.Sample{results.RestartSeconds: took.Seconds()}, t.verifyAcknowledged(ctx, written.Records)
	}
}

// coldFetchAfterRestart measures the first read of the topic by a new process, from disk.
func coldFetchAfterRestart(ctx context.Context, t *topic) (results.Sample, error) {
	if _, err := t.restart(ctx); err != nil {
		return nil, err
	}
	if err := t.deployment.suite.awaitIdle(ctx); err != nil {
		return nil, err
	}
	s, _, err := t.meter(ctx, reading, func() (load.Result, error) {
		// readCold evicts the topic from the page cache and reads it. The callback stops it after one pass.
		return t.readCold(ctx, func(load.Result) bool { return true })
	})
	return s, err
}

// restart kills the nodes, and returns the time from their start until a record is acknowledged.
func (t *topic) restart(ctx context.Context) (time.Duration, error) {
	start, err := t.deployment.Restart()
	if err != nil {
		return 0, err
	}
	if err := t.deployment.awaitReady(ctx); err != nil {
		return 0, err
	}
	// A new client has no connections to the old processes, and no backoff.
	client, err := t.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	if err := client.ProduceSync(ctx, &kgo.Record{}).FirstErr(); err != nil {
		return 0, err
	}
	took := time.Since(start)
	t.ackedRecords++
	// Wait, outside the measured time, until all partitions serve again.
	return took, retryUntilSuccess(ctx, func() error {
		_, err := t.endOffsets(ctx)
		return err
	})
}
