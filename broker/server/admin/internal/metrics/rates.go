package metrics

import (
	"runtime"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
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
	return totals{
		elapsed:  s.Uptime,
		loopIdle: s.Host.LoopIdle,
		cpu:      cpu,
		appended: s.Quorum.Appended,
		fetched:  s.Quorum.Fetched,
		commits:  s.Quorum.Commits,
	}
}

// rateBaseline remembers the totals of two earlier scrapes that are at least rateWindow apart. Rates are measured
// from the older one, so that several scrapers do not shorten each other's interval.
type rateBaseline struct {
	mu           sync.Mutex
	older, newer totals
}

// advance records the current totals, and returns their increase over at least rateWindow, or since the
// node started.
func (w *rateBaseline) advance(now totals) totals {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.elapsed-w.newer.elapsed >= rateWindow {
		w.older = w.newer
		w.newer = now
	}
	old := &w.older
	return totals{
		elapsed:  now.elapsed - old.elapsed,
		loopIdle: now.loopIdle - old.loopIdle,
		cpu:      now.cpu - old.cpu,
		appended: now.appended - old.appended,
		fetched:  now.fetched - old.fetched,
		commits:  now.commits.Sub(old.commits),
	}
}

// writeRates writes the averages over an interval in which the totals increased by delta.
func writeRates(w *writer, delta totals) {
	seconds := max(delta.elapsed, time.Millisecond).Seconds()
	w.gauge("kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent", "Idle share of the event loop, from 0 to 1.").
		writeFloat("", delta.loopIdle.Seconds()/seconds)
	w.gauge("kafka_network_socketserver_networkprocessoravgidle_percent", "Share of GOMAXPROCS that the process left unused, from 0 to 1.").
		writeFloat("", max(0, 1-delta.cpu.Seconds()/seconds/float64(runtime.GOMAXPROCS(0))))
	w.gauge("kafka_server_raftmetrics_append_records_rate", "Metadata log entries appended per second as the leader.").
		writeFloat("", float64(delta.appended)/seconds)
	w.gauge("kafka_server_raftmetrics_fetch_records_rate", "Metadata log entries received per second from the leader.").
		writeFloat("", float64(delta.fetched)/seconds)
	w.gauge("kafka_server_raftmetrics_commit_latency_avg", "Mean milliseconds to commit a metadata log entry, or 0 without any.").
		writeFloat("", delta.commits.Mean().Seconds()*1000)
}
