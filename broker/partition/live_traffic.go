package partition

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// liveTraffic measures the appends of leaders and in-sync followers, to which background work yields. It times one
// append at a time: on a leader until it is committed, and on a follower until it is synced.
type liveTraffic struct {
	job.Pacer
	timed      *local.Partition // or nil
	timedEnd   record.Offset
	timedSince clock.Instant
}

// maxTimedLatency ends the timing of an append that may never be committed, as after a truncation.
const maxTimedLatency = time.Second

// countAppend takes batches that the replica has just accepted.
func (l *liveTraffic) countAppend(p *local.Partition, batches []record.Batch, now clock.Instant) {
	if p.OutsideISRAndELR {
		return
	}
	l.Appended(local.BatchBytes(batches), time.Duration(now))
	if l.timed != nil && now.Sub(l.timedSince) > maxTimedLatency {
		l.endTiming(now)
	}
	if l.timed == nil {
		l.timed, l.timedEnd, l.timedSince = p, p.Replica.LogEnd(), now
	}
}

func (l *liveTraffic) observeProgress(p *local.Partition, now clock.Instant) {
	r := &p.Replica
	if p == l.timed && (r.HighWatermark() >= l.timedEnd || r.Following() && r.OnDisk() >= l.timedEnd) {
		l.endTiming(now)
	}
}

func (l *liveTraffic) endTiming(now clock.Instant) {
	l.timed = nil
	l.Committed(min(now.Sub(l.timedSince), maxTimedLatency), time.Duration(now))
}
