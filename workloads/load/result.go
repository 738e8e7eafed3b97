// Package load generates load on a Kafka-protocol broker and measures throughput
// and latency.
//
// A driver is a function that runs a load. The raw drivers, Produce and Fetch, send
// pre-encoded frames, so that the broker is the bottleneck. The other drivers use
// franz-go and show what an application gets; there the client uses most of the CPU.
//
// A run's window is the period in which it is measured. The window ends after a
// duration or, if Config.Count is set, after that many requests or records.
//
// Package nullbroker provides a baseline, and package contest compares pawl with it.
package load

import (
	"fmt"
	"slices"
	"time"
)

// Result is the outcome of one run. It covers only the measured period, without the warm-up.
type Result struct {
	Elapsed  time.Duration `json:"elapsed_ns"`
	Requests int64         `json:"requests"` // 0 if unknown, as when franz-go does the batching
	Records  int64         `json:"records"`
	Bytes    int64         `json:"bytes"` // produce: of record values; fetch: of record batches
	Latency  Latency       `json:"latency"`
}

// MBPerSecond is the throughput in 10^6 bytes per second.
func (r Result) MBPerSecond() float64 { return r.perSecond(r.Bytes) / 1e6 }

// RecordsPerSecond is the throughput in records per second.
func (r Result) RecordsPerSecond() float64 { return r.perSecond(r.Records) }

// RequestsPerSecond is the throughput in requests per second.
func (r Result) RequestsPerSecond() float64 { return r.perSecond(r.Requests) }

func (r Result) perSecond(n int64) float64 {
	if r.Elapsed <= 0 {
		return 0
	}
	return float64(n) / r.Elapsed.Seconds()
}

func (r Result) String() string {
	return fmt.Sprintf("%.1f MB/s, %.0f records/s, %.0f requests/s, p50 %v p99 %v",
		r.MBPerSecond(), r.RecordsPerSecond(), r.RequestsPerSecond(), r.Latency.P50, r.Latency.P99)
}

// Latency has percentiles of the time from request to response. They are computed exactly from all
// samples, without a histogram.
type Latency struct {
	Samples int           `json:"samples"`
	P50     time.Duration `json:"p50_ns"`
	P90     time.Duration `json:"p90_ns"`
	P99     time.Duration `json:"p99_ns"`
	P999    time.Duration `json:"p999_ns"`
	Max     time.Duration `json:"max_ns"`
}

// latencyOf computes the percentiles. It sorts samples in place.
func latencyOf(samples []time.Duration) Latency {
	if len(samples) == 0 {
		return Latency{}
	}
	slices.Sort(samples)
	return Latency{
		Samples: len(samples),
		P50:     quantile(samples, 500), P90: quantile(samples, 900), P99: quantile(samples, 990), P999: quantile(samples, 999),
		Max: samples[len(samples)-1],
	}
}

// quantile returns the nearest-rank quantile of the sorted samples, given in thousandths.
func quantile(sorted []time.Duration, perMille int) time.Duration {
	n := (len(sorted)*perMille + 999) / 1000
	return sorted[max(n, 1)-1]
}
