//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
	"github.com/pawlbroker/pawl/workloads/load"
)

// This file has the rows that run below saturation for a long time, as a production cluster does.

// rateRow returns the row that offers a percentage of the saturation rate.
func rateRow(percent int) row {
	r := newRow(fmt.Sprint("rate-", percent),
		fmt.Sprintf("franz-go producer and consumer, 1 KiB records over 16 partitions with retention, at %d%% of saturation", percent),
		func(ctx context.Context, t *topic) (results.Sample, error) {
			return t.measureAtRate(ctx, t.options.percentOfSaturation(percent))
		}, slow, warmsUp, noThroughput, partitions(16))
	r.saturationPercent = percent
	return r
}

// percentOfSaturation returns a rate in records per second.
func (o *options) percentOfSaturation(percent int) int { return max(o.saturation*percent/100, 1) }

// findSaturation sets --saturation, unless it is known. All systems get the same load, so it is that of the slowest one
// at its defaults. A system that fails here is left out, and fails its own cells.
func (s *suite) findSaturation(ctx context.Context, r row) error {
	if s.saturation > 0 {
		return nil
	}
	r.Name, r.drive, r.Modes = "saturation", saturate, []results.Mode{results.Defaults}
	lowest := math.Inf(1)
	var lastErr error
	for _, c := range r.contenders(s.systems) {
		sample, err := s.runCell(ctx, r, c, 0, false)
		if err != nil {
			lastErr = err
			continue
		}
		s.logf("%-18s %-17s saturates at %.0f records/s", r.Name, c, sample[results.RecordsPerSecond])
		lowest = min(lowest, sample[results.RecordsPerSecond])
	}
	if math.IsInf(lowest, 1) {
		return fmt.Errorf("find the saturation rate: %w", lastErr)
	}
	s.saturation = int(lowest)
	return nil
}

// saturate offers --data-mib at once to the producer and consumer of the fixed-rate rows.
func saturate(ctx context.Context, t *topic) (results.Sample, error) {
	records := int(t.options.dataMiB << 20 / recordBytes)
	s, _, err := t.meterProduce(ctx, func() (load.Result, error) {
		_, r, err := t.runFixedRate(ctx, records*int(time.Second/latencyWarmup), 0)
		return r, err
	})
	return s, err
}

// measureAtRate measures latency for --rate-duration. The topic retains a quarter of that time and is full from the
// start, so segments roll and expire throughout.
func (t *topic) measureAtRate(ctx context.Context, rate int) (results.Sample, error) {
	if t.measureOptions.isWarmUp {
		return t.measureLatency(ctx, rate, 2*t.options.latencyDuration)
	}
	const minPartitionBytes = 4 * minSegmentBytes
	replicaBytes := min(int64(t.options.rateDuration.Seconds()/4*float64(rate))*recordBytes, t.options.retentionMiB<<20)
	replicaBytes = max(replicaBytes, minPartitionBytes*int64(t.partitions))
	if err := t.setRetention(ctx, replicaBytes); err != nil {
		return nil, err
	}
	if err := t.writeUnmeasured(ctx, bulkLoad, replicaBytes*5/4); err != nil {
		return nil, err
	}
	if err := cmp.Or(t.awaitRetention(ctx), t.deployment.suite.awaitIdle(ctx)); err != nil {
		return nil, err
	}
	return t.measureLatency(ctx, rate, t.options.rateDuration)
}
