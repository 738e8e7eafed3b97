package partition

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// diskGuard keeps writes out of the disk reserve. Package diskspace has the thresholds.
type diskGuard struct {
	table       *Table
	fullBrokers int // brokers with a full disk
}

// DiskStatus is the state of the node's disk as last measured.
type DiskStatus struct {
	TotalBytes   int64 // 0 if unknown
	FreeBytes    int64
	ReserveBytes int64
	Low          bool // space should be reclaimed without delay
	Full         bool // produce requests are rejected
}

// Disk returns the state of the node's disk that has the least usable space.
func (t *Table) Disk() DiskStatus {
	d := &t.dirs[0].Space
	for _, other := range t.dirs[1:] {
		if s := &other.Space; s.Total() > 0 && (d.Total() == 0 || s.Usable() < d.Usable()) {
			d = s
		}
	}
	return DiskStatus{TotalBytes: d.Total(), FreeBytes: d.Free(), ReserveBytes: d.Reserve(), Low: d.Low(), Full: d.Full()}
}

// anyLow reports whether space should be reclaimed in some directory.
func (g *diskGuard) anyLow() bool {
	return slices.ContainsFunc(g.table.dirs, func(d *directory) bool { return d.Space.Low() })
}

func (g *diskGuard) nextMeasurement() clock.Instant {
	next := clock.Never
	for _, d := range g.table.dirs {
		next = min(next, d.Space.NextMeasurement())
	}
	return next
}

// measure submits the measurements that are due.
func (g *diskGuard) measure(now clock.Instant, out *Out) {
	for _, d := range g.table.dirs {
		if now >= d.Space.NextMeasurement() {
			d.Space.Measuring(now)
			out.Jobs = append(out.Jobs, job.In(d.Index, job.Space{}))
		}
	}
}

// FileDeleteDelay returns file.delete.delay.ms of a log's topic, if the log is open.
func (t *Table) FileDeleteDelay(id storage.LogID) (time.Duration, bool) {
	if p := t.partition(id); p != nil {
		return millis(p.topic.Config.FileDeleteDelayMillis), true
	}
	return 0, false
}

// diskCost estimates the space that an append takes. Each batch is written twice: to its segment and to the
// journal.
func diskCost(batches []record.Batch) (bytes int64) {
	for _, b := range batches {
		bytes += 2 * int64(len(b))
	}
	return bytes
}

// measured takes the result of a job.Space. After an error the last figures stand.
func (g *diskGuard) measured(res job.Result, at Moment, out *Out) {
	dir := g.table.dirs[res.Dir]
	if !dir.Online() {
		return
	}
	d := &dir.Space
	wasFull := d.Full()
	if res.Err != nil {
		res.Space.Total, res.Space.Free = d.Total(), d.Free()
	}
	// Record the measurement. While this disk is low on space, or any broker's is full, retention runs within
	// a second.
	if d.Measured(res.Space.Total, res.Space.Free); d.Low() || g.fullBrokers > 0 {
		g.table.maintenance.retentionAt = min(g.table.maintenance.retentionAt, at.Now.Add(time.Second))
	}
	if d.Full() == wasFull {
		return
	}
	level, text := slog.LevelInfo, "disk is no longer full; accepting produce requests"
	if d.Full() {
		assert.Reached("partition: disk reserve reached")
		level, text = slog.LevelError, "disk full; rejecting produce requests until topics are deleted, retention is lowered or space is added"
	}
	out.Lines = append(out.Lines, Line{Level: level, Text: text, Attrs: []slog.Attr{slog.Int64("free_bytes", d.Free()), slog.Int64("reserve_bytes", d.Reserve()), dir.Attr()}})
}

// checkProduce returns an error unless every in-sync replica has room for a produce. own marks the node's own
// writes, such as offset commits. They may use part of the reserve, and disregard the followers' disks.
func (g *diskGuard) checkProduce(p *Partition, own bool) error {
	// A move between directories is holding back the partition's appends, and has reached its memory limit.
	if g.table.mover.holdsTooMuch(p) {
		return fmt.Errorf("%w: the replica is switching to another directory", wire.ErrStorage)
	}
	full := metadata.NoNode
	if !g.table.spaceOf(p).Allows(own) {
		full = g.table.node.Self
	} else if !own && g.fullBrokers > 0 {
		p.replica.Lags(func(l replica.Lag) {
			if b := g.table.brokerOf(p, l.Node); l.InSync && b != nil && b.DiskFull {
				full = l.Node
			}
		})
	}
	if full == metadata.NoNode {
		return nil
	}
	return fmt.Errorf("disk full on broker %d (delete topics, lower retention or add space; if pawl.disk.max.bytes is the limit, raise it and restart the broker): %w", full, storage.ErrNoSpace)
}

// hasRoomToFollow reports whether fetched batches may be appended. An in-sync follower, or one of an internal
// topic, uses part of the reserve, so that what its leader accepted can commit.
func (g *diskGuard) hasRoomToFollow(p *Partition) bool {
	return !g.table.mover.holdsTooMuch(p) && g.table.spaceOf(p).Allows(p.replica.InSync() || metadata.IsInternal(p.topic.Name))
}
