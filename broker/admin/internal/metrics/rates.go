package metrics

import (
	"runtime"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/telemetry"
)

// rateWindow is the default of Kafka's metrics.sample.window.ms.
const rateWindow = 30 * time.Second

// totals are the counters behind the metrics that Kafka reports as recent averages.
type totals struct {
	elapsed, loopIdle, cpu time.Duration       // uptime, idle time of the event loop, and process CPU time
	appended, fetched      int64               // metadata log entries added as leader and as follower
	commits                telemetry.Histogram // commit latencies of the metadata log
}

func totalsOf(s *telemetry.Sample, cpu time.Duration) totals {
	return totals{s.Uptime, s.Host.LoopIdle, cpu, s.Quorum.Appended, s.Quorum.Fetched, s.Quorum.Commits}
}

// window remembers the totals of two earlier scrapes that are at least rateWindow apart. Rates are measured
// from the older one, so that several scrapers do not shorten each other's interval.
type window struct {
	mu           sync.Mutex
	older, newer totals
}

// advance records the current totals, and returns their increase over at least rateWindow, or since the
// node started.
func (w *window) advance(now totals) totals {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.elapsed-w.newer.elapsed >= rateWindow {
		w.older, w.newer = w.newer, now
	}
	old := &w.older
	return totals{
		now.elapsed - old.elapsed, now.loopIdle - old.loopIdle, now.cpu - old.cpu,
		now.appended - old.appended, now.fetched - old.fetched, now.commits.Sub(old.commits),
	}
}

// writeRates writes the averages over an interval in which the totals increased by d.
func writeRates(w *writer, d totals) {
	seconds := max(d.elapsed, time.Millisecond).Seconds()
	w.gauge("kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent", "Idle share of the event loop, from 0 to 1.").
		float("", d.loopIdle.Seconds()/seconds)
	w.gauge("kafka_network_socketserver_networkprocessoravgidle_percent", "Share of GOMAXPROCS that the process left unused, from 0 to 1.").
		float("", max(0, 1-d.cpu.Seconds()/seconds/float64(runtime.GOMAXPROCS(0))))
	w.gauge("kafka_server_raftmetrics_append_records_rate", "Metadata log entries appended per second as the leader.").float("", float64(d.appended)/seconds)
	w.gauge("kafka_server_raftmetrics_fetch_records_rate", "Metadata log entries received per second from the leader.").float("", float64(d.fetched)/seconds)
	w.gauge("kafka_server_raftmetrics_commit_latency_avg", "Mean milliseconds to commit a metadata log entry, or 0 without any.").
		float("", d.commits.Mean().Seconds()*1000)
}
