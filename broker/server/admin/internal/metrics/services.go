package metrics

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// Services measures the requests of the schema registry and the HTTP proxy. The zero value is ready, and has
// no series until Measure is called.
type Services struct {
	mu       sync.Mutex
	services []*serviceStats
}

type serviceStats struct {
	name      string
	byStatus  map[int]int64
	durations telemetry.Histogram
}

// Measure returns a handler that counts and times the requests of next.
func (s *Services) Measure(service string, next http.Handler) http.Handler {
	stats := &serviceStats{name: service, byStatus: map[int]int64{http.StatusOK: 0}}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.services = append(s.services, stats)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		start, recorder := time.Now(), &statusRecorder{ResponseWriter: w}
		next.ServeHTTP(recorder, r)
		s.mu.Lock()
		defer s.mu.Unlock()
		stats.byStatus[cmp.Or(recorder.status, http.StatusOK)]++
		stats.durations.Observe(time.Since(start))
	})
}

func (s *Services) write(w *writer) {
	services := s.snapshot()
	w.counter("pawl_http_requests_total", "Requests to the schema registry and the HTTP proxy, by HTTP status.")
	for _, service := range services {
		for _, status := range slices.Sorted(maps.Keys(service.byStatus)) {
			w.writeInt(label("code", strconv.Itoa(status)).and(label("service", service.name)), service.byStatus[status])
		}
	}
	w.histogram("pawl_http_request_duration_seconds", "Time to respond to those requests, including throttling and waits for records.")
	for _, service := range services {
		w.writeBuckets(label("service", service.name), service.durations)
	}
}

// snapshot copies the counters, so that a slow scraper does not hold the lock.
func (s *Services) snapshot() (all []serviceStats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, service := range s.services {
		all = append(all, serviceStats{service.name, maps.Clone(service.byStatus), service.durations})
	}
	return all
}

type statusRecorder struct {
	http.ResponseWriter
	status int
}

func (r *statusRecorder) WriteHeader(status int) {
	r.status = status
	r.ResponseWriter.WriteHeader(status)
}

// Unwrap serves http.ResponseController.
func (r *statusRecorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }
