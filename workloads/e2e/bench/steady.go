//go:build linux

package main

// This file has what --steady adds to the production rows.

import (
	"cmp"
	"context"
	"time"

	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
)

// reachSteadyState sets a short retention, and runs the application until every partition has deleted a segment. That
// also warms the brokers up. All rows use the rate of the row production, since a light one would take very long.
func (t *topic) reachSteadyState(ctx context.Context, a *application) error {
	if err := t.setRetention(ctx, 4*minSegmentBytes*int64(t.partitions)); err != nil {
		return err
	}
	for {
		starts, err := t.admin.ListStartOffsets(ctx, t.name)
		trimmed := 0
		for _, start := range starts[t.name] {
			if start.Offset > 0 {
				trimmed++
			}
		}
		if err = cmp.Or(err, starts.Error()); err != nil || trimmed == t.partitions {
			return err
		}
		_, result, err := a.run(ctx, t.options.rate*productionRatePercent/100, javaPollRecords, time.Second)
		if err != nil {
			return err
		}
		t.ackedRecords += result.Records
	}
}

// meterThirds returns the costs in each third of --rate-duration, during which the caller offers rate records per second.
func (t *topic) meterThirds(ctx context.Context, rate int) (results.Sample, error) {
	d, sample := t.deployment, results.Sample{}
	for third := range 3 {
		start := time.Now()
		before, beforeErr := d.Usage()
		writtenBefore, _ := d.suite.writtenBytes()
		sleepErr := franz.Sleep(ctx, t.options.rateDuration/3)
		after, afterErr := d.Usage()
		if err := cmp.Or(beforeErr, sleepErr, afterErr); err != nil {
			return nil, err
		}
		payload := time.Since(start).Seconds() * float64(rate) * recordBytes
		sample[results.CPUSecondsPerGB.InThird(third)] = (after.CPU - before.CPU).Seconds() / payload * 1e9
		sample[results.PeakMiB.InThird(third)] = float64(after.PeakMemoryBytes) / (1 << 20)
		if written, ok := d.suite.writtenBytes(); ok {
			sample[results.WrittenPerByte.InThird(third)] = float64(written-writtenBefore) / payload / float64(d.nodes)
		}
	}
	return sample, nil
}
