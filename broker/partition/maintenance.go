package partition

// The settings and timers of the work that no request asks for: retention,
// compaction, flushing, producer expiry and measuring the disk.

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/cleanup"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/job"
)

const (
	// initialDelay bounds the time to the first check, so that a node that restarts
	// often still cleans up.
	initialDelay = 30 * time.Second
	// retryDelay is the pause before a check that lacked the lease or the cluster time.
	retryDelay = 250 * time.Millisecond
	// minInterval keeps tiny intervals from occupying the event loop.
	minInterval = 10 * time.Millisecond
)

// maintenance holds the periodic timers. A timer that is off is clock.Never.
type maintenance struct {
	retentionEvery, expireEvery    time.Duration
	retentionAt, expireAt, flushAt clock.Instant
	stopped                        bool // the node is shutting down
}

// millis converts a setting, saturating far below the range of an Instant.
func millis(n int64) time.Duration { return time.Duration(min(n, 1<<40)) * time.Millisecond }

// SetBrokerConfig applies the broker's settings. The first call starts retention,
// compaction and disk monitoring.
func (t *Table) SetBrokerConfig(b metadata.BrokerConfig, at Moment) {
	m := &t.maintenance
	t.RememberProducers(millis(b.Int("producer.id.expiration.ms")))
	m.expireEvery = max(millis(b.Int("producer.id.expiration.check.interval.ms")), minInterval)
	m.retentionEvery = max(millis(b.Int("log.retention.check.interval.ms")), minInterval)
	m.expireAt = min(m.expireAt, at.Now.Add(min(m.expireEvery, initialDelay)))
	m.retentionAt = min(m.retentionAt, at.Now.Add(min(m.retentionEvery, initialDelay)))
	t.disk.Configure(b.Int("pawl.disk.reserve.bytes"), at.Now)
	t.cleaner.configure(b, at.Now)
}

// cleanupEnabled reports whether the cluster's feature level allows retention,
// compaction and the formats that they need.
func (t *Table) cleanupEnabled() bool { return t.image.FeatureLevel() >= metadata.LevelCleanup }

func (t *Table) nextMaintenance() clock.Instant {
	m := &t.maintenance
	if m.stopped {
		return clock.Never
	}
	return min(m.retentionAt, m.expireAt, m.flushAt, t.cleaner.nextWake(), t.disk.NextMeasurement())
}

func (t *Table) maintain(at Moment, out *Out) {
	m := &t.maintenance
	if m.stopped {
		return
	}
	if at.Now >= t.disk.NextMeasurement() {
		t.disk.Measuring(at.Now)
		out.Jobs = append(out.Jobs, job.Space{})
	}
	if at.Now >= m.flushAt {
		m.flushAt = clock.Never
		out.Jobs = append(out.Jobs, job.Flush{})
	}
	if at.Now >= m.expireAt {
		t.expireProducers(at)
	}
	if at.Now >= m.retentionAt {
		t.enforceRetention(at, out)
	}
	if at.Now >= t.cleaner.nextWake() {
		t.cleaner.wake(at, out)
	}
}

// cleanupLog describes the partition to the cleanup policies.
func (p *Partition) cleanupLog() cleanup.Log {
	return cleanup.Log{
		Config: &p.topic.Config, Segments: p.view.Segments(), HighWatermark: p.replica.HighWatermark(),
		Clean: p.view.Compaction().Clean, Internal: metadata.IsInternal(p.topic.Name),
	}
}

// expireProducers forgets the producers that have been idle for too long.
func (t *Table) expireProducers(at Moment) {
	t.maintenance.expireAt = at.Now.Add(t.maintenance.expireEvery)
	for _, p := range t.sorted() {
		known := p.producers.Len()
		p.producers.Expire(at.Now - clock.Instant(t.idle))
		if at.Cluster > 0 {
			p.producers.ExpireRestored(at.Cluster, t.idle)
		}
		if t.dateProducers(p, at) || p.producers.Len() < known {
			t.touch(p)
		}
	}
}

// DateProducers records when the producers in the next Snapshots last wrote, so
// that a restart does not postpone their expiry.
func (t *Table) DateProducers(at Moment) {
	for _, p := range t.dirty {
		t.dateProducers(p, at)
	}
}

func (t *Table) dateProducers(p *Partition, at Moment) (changed bool) {
	return at.Cluster > 0 && t.cleanupEnabled() && p.producers.Date(at.Now, at.appendTime())
}
