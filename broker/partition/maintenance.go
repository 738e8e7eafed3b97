package partition

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/disk/cleanup"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/job"
)

const (
	// initialDelay bounds the time to the first check of retention and of producer expiry, so that a node that
	// restarts often still cleans up.
	initialDelay = 30 * time.Second
	// retryDelay is the pause before a check is repeated that could not run without the broker's lease or the cluster
	// time. The cluster time (Moment.Cluster) is the wall time that the nodes agree on, or 0 while it is unknown. Data
	// expires by it, so that one wrong clock deletes nothing.
	retryDelay = 250 * time.Millisecond
	// minInterval keeps tiny intervals from occupying the event loop.
	minInterval = 10 * time.Millisecond
)

// defaultExpiryInterval is the default interval of producer expiry.
const defaultExpiryInterval = 10 * time.Minute

// maintenance runs the periodic work: retention, compaction, scrubbing, repair, flushing,
// producer expiry and measuring the disk. A timer that is off is clock.Never.
type maintenance struct {
	table                             *Table
	producerExpiration                time.Duration
	fileDeleteDelay                   time.Duration // the broker's default
	retentionInterval, expiryInterval time.Duration
	retentionAt, expireAt, flushAt    clock.Instant
	stopped                           bool // the node is shutting down

	unstable          map[*Partition]bool // partitions that may have an open transaction
	oldestTransaction time.Duration       // the age of the oldest one, as last measured
}

// SetProducerExpiration sets producer.id.expiration.ms.
func (t *Table) SetProducerExpiration(expiration time.Duration) {
	t.maintenance.producerExpiration = expiration
}

// millis converts a setting in milliseconds to a duration. It is capped, so that adding it to a clock.Instant
// cannot overflow.
func millis(n int64) time.Duration { return time.Duration(min(n, 1<<40)) * time.Millisecond }

// SetBrokerConfig applies the broker's settings. The first call starts retention,
// compaction and disk monitoring.
func (t *Table) SetBrokerConfig(cfg metadata.BrokerConfig, at Moment) {
	m := &t.maintenance
	t.SetProducerExpiration(millis(cfg.Int("producer.id.expiration.ms")))
	m.expiryInterval = max(millis(cfg.Int("producer.id.expiration.check.interval.ms")), minInterval)
	m.retentionInterval = max(millis(cfg.Int("log.retention.check.interval.ms")), minInterval)
	m.expireAt = min(m.expireAt, at.Now.Add(min(m.expiryInterval, initialDelay)))
	m.retentionAt = min(m.retentionAt, at.Now.Add(min(m.retentionInterval, initialDelay)))
	t.SetFileDeleteDelay(cfg)
	for _, d := range t.dirs {
		if d.Online() {
			d.Space.Configure(cfg.Int("pawl.disk.reserve.bytes"), at.Now)
			d.SetReuseAge(millis(cfg.Int("pawl.segment.reuse.ms")))
		}
	}
	t.mover.configure(cfg, at.Now)
	t.cleaner.configure(cfg, at.Now)
	t.throttles.configure(cfg, at.Now)
	t.scrubber.configure(cfg, at.Now)
	t.tier.Configure(cfg)
}

// SetFileDeleteDelay applies log.segment.delete.delay.ms alone, which recovery needs before
// SetBrokerConfig may be called.
func (t *Table) SetFileDeleteDelay(cfg metadata.BrokerConfig) {
	t.maintenance.fileDeleteDelay = millis(cfg.Int("log.segment.delete.delay.ms"))
}

func (m *maintenance) nextWake() clock.Instant {
	if m.stopped {
		return clock.Never
	}
	return min(m.retentionAt, m.expireAt, m.flushAt, m.table.cleaner.nextWake(), m.table.scrubber.nextWake(), m.table.repairer.nextWake(),
		m.table.mover.wakeAt, m.table.disk.nextMeasurement())
}

func (m *maintenance) wake(at Moment, out *Out) {
	if m.stopped {
		return
	}
	if at.Now >= m.table.disk.nextMeasurement() {
		m.table.disk.measure(at.Now, out)
		// These two share the timer of the disk measurement, which fires at least once a second.
		m.measureTransactions(at.Now)
		m.table.produces.firstSequences.expire(at.Now) // forgets old batches that arrived before their partition existed
	}
	// Sync the writes that were acknowledged from the page cache, as flush.ms requires.
	if at.Now >= m.flushAt {
		m.flushAt = clock.Never
		for _, d := range m.table.dirs {
			if d.Online() {
				out.Jobs = append(out.Jobs, job.In(d.Index, job.Flush{}))
			}
		}
	}
	if at.Now >= m.expireAt {
		m.expireProducers(at)
	}
	if at.Now >= m.retentionAt {
		m.enforceRetention(at, out)
	}
	if at.Now >= m.table.scrubber.nextWake() {
		m.table.scrubber.wake(at, out)
	}
	if at.Now >= m.table.repairer.nextWake() {
		m.table.repairer.wake(at, out)
	}
	if at.Now >= m.table.mover.wakeAt {
		m.table.mover.advance(at, out)
	}
	if at.Now >= m.table.cleaner.nextWake() {
		m.table.cleaner.wake(at, out)
	}
}

// cleanupLog describes the partition to the cleanup policies.
func (p *Partition) cleanupLog() cleanup.Log {
	return cleanup.Log{
		Config: &p.topic.Config, Segments: p.view.Segments(), HighWatermark: p.replica.HighWatermark(), LastStable: p.lastStable(),
		CompactedBelow: p.view.Compaction().Clean, Internal: metadata.IsInternal(p.topic.Name),
	}
}

// expireProducers forgets the producers that have been idle for too long.
func (m *maintenance) expireProducers(at Moment) {
	m.expireAt = at.Now.Add(m.expiryInterval)
	for _, p := range m.table.sortedPartitions() {
		countBefore := p.producers.Len()
		p.producers.Expire(at.Now - clock.Instant(m.producerExpiration))
		// Producers that were restored from a snapshot expire by the wall time that it recorded, which needs
		// the cluster time.
		if at.Cluster > 0 {
			p.producers.ExpireRestored(at.Cluster, m.producerExpiration)
		}
		stamped := m.stampProducers(p, at)
		// The next checkpoint must save a changed producer state.
		if stamped || p.producers.Len() < countBefore {
			m.table.markChanged(p)
		}
	}
}

// StampProducers stores the wall time of each producer's last write, in the partitions that the first
// directory's next checkpoint will save. A restart then does not postpone the producers' expiry.
// It serves programs that embed a table with one directory; a node stamps each directory before its checkpoint.
func (t *Table) StampProducers(at Moment) { t.dirs[0].stampProducers(at) }

func (d *directory) stampProducers(at Moment) {
	for _, p := range d.changed {
		d.table.maintenance.stampProducers(p, at)
	}
}

// stampProducers stores the wall time of each producer's last write in p's producer state, and reports
// whether that changed it. It does nothing until the cluster time is known, which the stamps need, and until
// the feature level allows them in the stored format (cleanupEnabled).
func (m *maintenance) stampProducers(p *Partition, at Moment) (changed bool) {
	return at.Cluster > 0 && m.table.cleanupEnabled() && p.producers.StampLastWrites(at.Now, appendTime(at))
}
