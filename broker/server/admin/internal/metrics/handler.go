// Package metrics serves a broker's measurements to Prometheus. Names that start with
// kafka_ are those of Strimzi's JMX exporter rules and of kafka_exporter. All work
// happens during a scrape.
//
// The files write metrics through a writer (w). w.gauge, w.counter and w.histogram begin a metric with its name
// and help text, and each following writeInt, writeFloat or writeBuckets adds one series to it. Their first
// argument is the labels, or "" for none. A rows value is a list of labelled items, and its write method adds one
// series for each.
package metrics

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

const (
	// sampleTimeout bounds the wait for the event loop. Together with the timeouts in lag.go, it must stay
	// below Prometheus's default scrape timeout of 10 s.
	sampleTimeout = 3 * time.Second
	writeTimeout  = 30 * time.Second
)

type handler struct {
	broker       *standalone.Broker
	services     *Services         // measures the requests of the schema registry and the HTTP proxy
	process      *processCollector // collects the Go runtime and process metrics
	rateBaseline rateBaseline      // the counters of earlier scrapes, for the metrics that are averages
	lag          lagTracker
}

// Handler returns the handler of /metrics. The caller must bound the concurrent scrapes.
func Handler(b *standalone.Broker, services *Services) http.Handler {
	return &handler{broker: b, services: services, process: newProcessCollector()}
}

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	http.NewResponseController(rw).SetWriteDeadline(time.Now().Add(writeTimeout)) // not every writer has deadlines
	rw.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	rw.Header().Add("Vary", "Accept-Encoding")
	var body io.Writer = rw
	if acceptsGzip(r.Header.Get("Accept-Encoding")) {
		rw.Header().Set("Content-Encoding", "gzip")
		compressed, _ := gzip.NewWriterLevel(rw, gzip.BestSpeed) // the level is valid
		defer compressed.Close()
		body = compressed
	}
	w := &writer{out: bufio.NewWriterSize(body, 64<<10)}
	h.scrape(r.Context(), w)
	w.out.Flush() // fails only if the client is gone
}

func acceptsGzip(header string) bool {
	for coding := range strings.SplitSeq(strings.ReplaceAll(header, " ", ""), ",") {
		if name, weight, weighted := strings.Cut(coding, ";q="); name == "gzip" {
			q, _ := strconv.ParseFloat(weight, 64)
			return !weighted || q > 0
		}
	}
	return false
}

// scrape writes all metrics. Most come from a sample, a snapshot that is taken on the event loop. If the
// loop does not respond in time, scrape writes only those that need no sample.
func (h *handler) scrape(ctx context.Context, w *writer) {
	sampleCtx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	sample, err := h.broker.Sample(sampleCtx, telemetry.WithPartitions|telemetry.WithActiveGroups)
	w.gauge("pawl_event_loop_responsive", "0 if the event loop did not respond within 3 s, which leaves most metrics out.").
		writeInt("", boolToInt(err == nil))
	w.gauge("pawl_ready", "1 if /ready succeeds.").writeInt("", boolToInt(h.broker.NotReady() == ""))
	writeStatus(w, h.broker.Status(), h.broker.Health())
	writeHealth(w, h.broker.ClusterHealth())
	writeListeners(w, h.broker.ListenerStats())
	writeRemedies(w)
	writeCertificates(w, h.broker.Security().Certificates())
	writeLinks(w, h.broker.Links())
	h.services.write(w)
	cpu := h.process.write(w)
	if err != nil {
		return
	}

	w.histogram("pawl_event_loop_step_duration_seconds", "Duration of the event loop's steps, for which all other requests wait.").
		writeBuckets("", sample.Host.Steps)
	writeRequests(w, sample.Requests)
	writeAccess(w, sample.Access)
	writeDisk(w, &sample)
	writeReplication(w, &sample)
	writePeers(w, sample.Peers)
	writeTransactions(w, sample.Transactions)
	writeShares(w, &sample.Shares)
	writeTiering(w, &sample.Tiering)
	writeQuorum(w, &sample)
	writeBackup(w, &sample)
	increase := h.rateBaseline.advance(totalsOf(&sample, cpu))
	writeRates(w, increase)

	// The remaining metrics have series for each topic, partition or group. pawl.metrics.max.* limits their number.
	limits := newLimits(sample.Config)
	writeCluster(w, &sample, &limits.clusterTopics)
	writeBrokerState(w, &sample)
	writeTopics(w, &sample, &limits.localTopics)
	writePartitions(w, &sample, &limits.partitions)
	logs := newLogClient(h.broker, &sample)
	defer logs.close()
	// The groups with members come first, so that the others do not use up pawl.metrics.max.offsets.
	slices.SortStableFunc(sample.Groups, func(a, b telemetry.Group) int { return cmp.Compare(min(b.Members, 1), min(a.Members, 1)) })
	writeGroupCounts(w, &sample, limits)
	lags := h.lag.measure(ctx, slices.Concat(sample.Groups, sample.ShareGroups), sample.WallMillis, logs)
	writeGroups(w, sample.Groups, lags, limits)
	writeShareLag(w, sample.ShareGroups, lags[len(sample.Groups):], &limits.offsets)
	limits.write(w)
}
