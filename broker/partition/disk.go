package partition

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/internal/disk/diskspace"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// diskGuard keeps writes out of the disk reserve. Package diskspace has the thresholds.
type diskGuard struct {
	table *Table
	diskspace.Monitor
	fullBrokers int // brokers whose disk is full
}

// DiskStatus is the state of the node's disk as last measured.
type DiskStatus struct {
	TotalBytes   int64 // 0 if unknown
	FreeBytes    int64
	ReserveBytes int64
	Low          bool // space should be reclaimed without delay
	Full         bool // produce requests are rejected
}

// Disk returns the state of the node's disk.
func (t *Table) Disk() DiskStatus {
	d := &t.disk
	return DiskStatus{TotalBytes: d.Total(), FreeBytes: d.Free(), ReserveBytes: d.Reserve(), Low: d.Low(), Full: d.Full()}
}

// FileDeleteDelay returns file.delete.delay.ms of a log's topic, if the log is open.
func (t *Table) FileDeleteDelay(id storage.LogID) (time.Duration, bool) {
	if p := t.partition(id); p != nil {
		return millis(p.topic.Config.FileDeleteDelayMillis), true
	}
	return 0, false
}

// diskCost estimates the space that an append takes in its segment and the journal.
func diskCost(batches []record.Batch) (bytes int64) {
	for _, b := range batches {
		bytes += 2 * int64(len(b))
	}
	return bytes
}

// measured takes the result of a job.Space. After an error the last figures stand.
func (d *diskGuard) measured(res job.Result, at Moment, out *Out) {
	wasFull := d.Full()
	if res.Err != nil {
		res.Space.Total, res.Space.Free = d.Total(), d.Free()
	}
	if d.Measured(res.Space.Total, res.Space.Free); d.Low() || d.fullBrokers > 0 {
		d.table.maintenance.retentionAt = min(d.table.maintenance.retentionAt, at.Now.Add(time.Second))
	}
	if d.Full() == wasFull {
		return
	}
	level, text := slog.LevelInfo, "disk is no longer full; accepting produce requests"
	if d.Full() {
		assert.Reached("partition: disk reserve reached")
		level, text = slog.LevelError, "disk full; rejecting produce requests until topics are deleted, retention is lowered or space is added"
	}
	out.Lines = append(out.Lines, Line{Level: level, Text: text, Attrs: []slog.Attr{slog.Int64("free_bytes", d.Free()), slog.Int64("reserve_bytes", d.Reserve())}})
}

// checkProduce returns an error unless every in-sync replica has room for a produce.
// The node's own writes, which are offset commits, may use part of the reserve.
func (d *diskGuard) checkProduce(p *Partition, own bool) error {
	full := metadata.NoNode
	if !d.Allows(own) {
		full = d.table.node.Self
	} else if !own && d.fullBrokers > 0 {
		p.replica.Lags(func(l replica.Lag) {
			if b := d.table.broker(l.Node); l.InSync && b != nil && b.DiskFull {
				full = l.Node
			}
		})
	}
	if full == metadata.NoNode {
		return nil
	}
	return fmt.Errorf("disk full on broker %d (delete topics, lower retention or add space; if pawl.disk.max.bytes is the limit, raise it and restart the broker): %w", full, storage.ErrNoSpace)
}

// hasRoomToFollow reports whether fetched batches may be appended. An in-sync
// follower uses part of the reserve, so that what its leader accepted can commit.
func (d *diskGuard) hasRoomToFollow(p *Partition) bool {
	return d.Allows(p.replica.InSync() || metadata.IsInternal(p.topic.Name))
}
