package monitor

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// seriesMeter computes the node's time series. It keeps the cumulative counters of the last tick, to
// turn them into rates and percentiles.
type seriesMeter struct {
	// uptime is that of the last tick.
	uptime time.Duration
	// counters has the totals behind the columns of a health.Row that are rates. Those are the first
	// columns, up to RequestErrors, so both have the same indexes.
	counters [health.RequestErrors + 1]int64
	// The latencies of clients' Produce requests, and of synced writes to partition logs.
	produce, syncs telemetry.Histogram
}

// measure returns the values of a health.Row for the time since the last call, and keeps the counters of s
// for the next. The series of requests count only those of clients.
func (m *seriesMeter) measure(s *telemetry.Sample, lag, connections int64) []int64 {
	before := *m
	*m = seriesMeter{uptime: s.Uptime, syncs: s.Disk.Commits}
	m.counters[health.BytesIn] = s.Traffic.BytesIn
	m.counters[health.BytesOut] = s.Traffic.BytesOut
	m.counters[health.RecordsIn] = s.Traffic.RecordsIn
	for _, r := range s.Requests {
		if r.FromPeer {
			continue
		}
		m.counters[health.Requests] += r.Count
		for _, e := range r.Errors {
			if e.Code != 0 {
				m.counters[health.RequestErrors] += e.Count
			}
		}
		if r.Key == kmsg.Produce.Int16() {
			m.produce = r.Latency
		}
	}

	values := [health.Columns]int64{
		health.ProduceP99:                p99Micros(m.produce.Sub(before.produce)),
		health.SyncP99:                   p99Micros(m.syncs.Sub(before.syncs)),
		health.DiskUsedBytes:             s.Disk.TotalBytes - s.Disk.FreeBytes,
		health.DiskFreeBytes:             s.Disk.FreeBytes,
		health.LogBytes:                  s.Replicas.SizeBytes,
		health.Leaders:                   int64(s.Replicas.Leaders),
		health.Replicas:                  int64(s.Replicas.Count),
		health.UnderReplicatedPartitions: int64(s.Replicas.UnderReplicated),
		health.Lag:                       lag,
		health.Connections:               connections,
	}
	// A total of 0 means that the size of the disk is unknown.
	if s.Disk.TotalBytes == 0 {
		values[health.DiskUsedBytes], values[health.DiskFreeBytes] = health.Missing, health.Missing
	}
	millis := max((m.uptime - before.uptime).Milliseconds(), 1)
	for i, n := range m.counters { // per second, rounded up so that a single error shows
		values[i] = ((n-before.counters[i])*1000 + millis - 1) / millis
	}
	return values[:]
}

// p99Micros returns the 99th percentile (990 thousandths) in microseconds, or Missing for an empty
// histogram.
func p99Micros(h telemetry.Histogram) int64 {
	if h.Count == 0 {
		return health.Missing
	}
	return h.Quantile(990).Microseconds()
}
