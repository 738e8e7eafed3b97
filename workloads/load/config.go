package load

import (
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
)

// Config describes a load. A zero field takes its default, if it has one.
//
// A driver is a function that runs a load. The raw drivers, Produce and Fetch, send pre-encoded requests on
// connections of their own. The drivers whose names begin with Franz use the franz-go client.
type Config struct {
	// Brokers are host:port of at least one broker.
	Brokers []string
	// TLS and SASL secure the raw drivers' connections, if set. The franz-go drivers
	// take options instead.
	TLS  *tls.Config
	SASL sasl.Mechanism

	Topic string
	// Partitions is the topic's partition count. Each connection of Produce cycles through the partitions
	// that its broker leads. Each request in flight of Fetch stays with one partition.
	Partitions int
	// Replication is the number of replicas CreateTopic asks for; default 1.
	Replication int

	// Connections is the number of connections of a raw driver, to all brokers together, and Depth the
	// number of requests in flight on each. The defaults are 4 and 1.
	Connections, Depth int
	// Records is the number of records per batch of a raw driver; franz-go batches on its own.
	// RecordSize is the size of a value in bytes. The defaults are 1000 and 1024.
	Records, RecordSize int
	// Keyed gives each record of FranzProduce a different 8-byte key.
	Keyed bool
	// LZ4 makes Produce send compressible values in LZ4 batches.
	LZ4 bool
	// Zstd makes Produce send compressible values in zstd batches. It excludes LZ4.
	Zstd bool
	// Acks is how many replicas must have a record: 0, 1, or -1 for all in sync.
	Acks int16
	// FetchBytes is the most that one fetch may return of a partition; default 1
	// MiB. Kafka: max.partition.fetch.bytes.
	FetchBytes int32
	// Verify makes Fetch check the CRC and the offsets of every batch. It costs
	// the client as much as reading does.
	Verify bool

	// By default a run lasts for Warmup, which is not measured, and then for Duration, which is. If Count
	// is set, the run instead ends after that many requests, or records for a franz-go driver, and all of
	// them are measured.
	Warmup, Duration time.Duration
	Count            int64
	// Drain skips the warm-up, sends for Duration, and then also measures the responses that are still
	// outstanding, so that the result counts every acknowledged record.
	Drain bool
	// Once makes Fetch read each partition exactly once, on a connection of its own,
	// instead of running for a duration or a count.
	Once bool

	// Begin and End, if set, are called at the start and the end of the measured period, so that the
	// caller can sample the server's counters.
	Begin, End func()
}

// ErrConfig means that a Config is invalid.
var ErrConfig = errors.New("invalid load configuration")

// maxTopicNameBytes is the longest topic name whose length fits in one byte of a compact string. The raw
// producer relies on that to find the error code in a response.
const maxTopicNameBytes = 126

func (c Config) withDefaults() (Config, error) {
	setDefault := func(field *int, value int) {
		if *field <= 0 {
			*field = value
		}
	}
	setDefault(&c.Partitions, 1)
	setDefault(&c.Replication, 1)
	setDefault(&c.Connections, 4)
	setDefault(&c.Depth, 1)
	setDefault(&c.Records, 1000)
	setDefault(&c.RecordSize, 1024)
	if c.FetchBytes <= 0 {
		c.FetchBytes = 1 << 20
	}
	// No count limits such a run: each connection stops at the end of its partition.
	if c.Once {
		c.Connections = c.Partitions
		c.Depth = 1
		c.Count = math.MaxInt64
	}
	if c.Begin == nil {
		c.Begin = func() {}
	}
	if c.End == nil {
		c.End = func() {}
	}
	switch {
	case len(c.Brokers) == 0:
		return c, fmt.Errorf("%w: no brokers", ErrConfig)
	case c.Topic == "" || len(c.Topic) > maxTopicNameBytes:
		return c, fmt.Errorf("%w: topic of %d characters, want 1 to %d", ErrConfig, len(c.Topic), maxTopicNameBytes)
	case c.Count <= 0 && c.Duration <= 0:
		return c, fmt.Errorf("%w: neither a duration nor a count", ErrConfig)
	}
	return c, nil
}

// window is the measured period of a run. It has one of three forms:
//   - With begin and end, it is a fixed period after a warm-up.
//   - With count, it lasts until that many requests have completed.
//   - With end and drain, sending stops at end, and the window lasts until the last response.
type window struct {
	begin, end time.Time // zero means unbounded
	count      int64     // requests, if not bounded by time
	drain      bool      // responses after end are measured too
}

// window returns the window of a run that starts now.
func (c Config) window() window {
	if c.Count > 0 {
		return window{count: c.Count}
	}
	if c.Drain {
		return window{end: time.Now().Add(c.Duration), drain: true}
	}
	begin := time.Now().Add(c.Warmup)
	return window{begin: begin, end: begin.Add(c.Duration)}
}

// includes reports whether a response that arrives at t is measured.
func (w window) includes(t time.Time) bool {
	return w.end.IsZero() || w.drain || (!t.Before(w.begin) && t.Before(w.end))
}

// hasEnded reports whether the window has ended at t.
func (w window) hasEnded(t time.Time) bool { return !w.end.IsZero() && !t.Before(w.end) }

// allowsSend reports whether the time t still allows a sender to send a request. sent is the number that it has
// sent: with drain, its first request is always allowed. The caller checks count itself.
func (w window) allowsSend(t time.Time, sent int64) bool {
	return !w.hasEnded(t) || (w.drain && sent == 0)
}

// measure calls begin and end at the boundaries of the window and returns the time between them. It
// returns once done is closed, which signals that the workers have finished and may end the window
// early.
func (w window) measure(begin, end func(), done <-chan struct{}) time.Duration {
	// With a count or drain, the whole run is measured.
	if w.end.IsZero() || w.drain {
		begin()
		start := time.Now()
		<-done
		elapsed := time.Since(start)
		end()
		return elapsed
	}
	waitUntil(w.begin, done)
	begin()
	waitUntil(w.end, done)
	elapsed := min(time.Since(w.begin), w.end.Sub(w.begin))
	end()
	<-done
	return elapsed
}

func waitUntil(t time.Time, done <-chan struct{}) {
	timer := time.NewTimer(time.Until(t))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-done:
	}
}
