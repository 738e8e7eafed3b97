package partition

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/move"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// diskGuard measures the data directories and keeps writes out of the disk reserve.
type diskGuard struct {
	*local.Catalog
	maintenance *maintenance
	mover       *move.Mover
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
	fullest := &t.catalog.Dirs[0].Space
	for _, other := range t.catalog.Dirs[1:] {
		if s := &other.Space; s.Total() > 0 && (fullest.Total() == 0 || s.Usable() < fullest.Usable()) {
			fullest = s
		}
	}
	return DiskStatus{
		TotalBytes:   fullest.Total(),
		FreeBytes:    fullest.Free(),
		ReserveBytes: fullest.Reserve(),
		Low:          fullest.Low(),
		Full:         fullest.Full(),
	}
}

// anyLow reports whether space should be reclaimed in some directory.
func (g *diskGuard) anyLow() bool {
	return slices.ContainsFunc(g.Dirs, func(d *local.Directory) bool { return d.Space.Low() })
}

func (g *diskGuard) nextMeasurement() clock.Instant {
	next := clock.Never
	for _, d := range g.Dirs {
		next = min(next, d.Space.NextMeasurement())
	}
	return next
}

func (g *diskGuard) measure(now clock.Instant, out *Output) {
	for _, d := range g.Dirs {
		if now >= d.Space.NextMeasurement() {
			d.Space.BeginMeasurement(now)
			out.Jobs = append(out.Jobs, job.In(d.Index, job.Space{ListSetAside: d.MayHaveSetAside(), Journal: d.JournalPath != ""}))
		}
	}
}

// FileDeleteDelay returns file.delete.delay.ms of a log's topic, if the log is open.
func (t *Table) FileDeleteDelay(id storage.LogID) (time.Duration, bool) {
	if p := t.catalog.Partition(id); p != nil {
		return local.Millis(p.Topic.Config.FileDeleteDelayMillis), true
	}
	return 0, false
}

// measurementDone takes the result of a job.Space. After an error the last figures stand.
func (g *diskGuard) measurementDone(res job.Result, at EventTime, out *Output) {
	dir := g.Dirs[res.Dir]
	if !dir.Online() {
		return
	}
	space := &dir.Space
	wasFull := space.Full()
	if res.Err != nil {
		res.Space.Total, res.Space.Free = space.Total(), space.Free()
	} else {
		space.JournalMeasured(res.JournalSpace.Total, res.JournalSpace.Free)
	}
	space.EndMeasurement(res.Space.Total, res.Space.Free)
	// While this disk is low on space, or any broker's is full, retention runs within a second. Another broker's disk
	// matters because that broker may follow logs that this node leads, and gains space when they are trimmed.
	if space.Low() || g.FullBrokers > 0 {
		g.maintenance.retentionAt = min(g.maintenance.retentionAt, at.Now.Add(time.Second))
	}
	if space.Full() == wasFull {
		return
	}
	if j := space.Journal(); j.Full {
		assert.Reached("partition: reserve of the journal volume reached")
		out.LogEntries = append(out.LogEntries, LogEntry{Level: slog.LevelError, Text: "disk full; rejecting produce requests until the journal volume has space",
			Attrs: append(dir.DiskAttrs(), slog.Int64("free_bytes", j.Free), slog.Int64("reserve_bytes", j.Reserve))})
		return
	}
	level, text := slog.LevelInfo, "disk is no longer full; accepting produce requests"
	if space.Full() {
		assert.Reached("partition: disk reserve reached")
		level, text = slog.LevelError, "disk full; rejecting produce requests until topics are deleted, retention is lowered or space is added"
	}
	out.LogEntries = append(out.LogEntries, LogEntry{Level: level, Text: text,
		Attrs: []slog.Attr{slog.Int64("free_bytes", space.Free()), slog.Int64("reserve_bytes", space.Reserve()), dir.LogAttr()}})
}

// checkProduce returns an error unless every in-sync replica has room for a produce. internal marks the
// node's own writes, such as offset commits. They may use part of the reserve, and disregard the followers'
// disks.
func (g *diskGuard) checkProduce(p *local.Partition, internal bool) error {
	if g.mover.HoldLimitReached(p) {
		return fmt.Errorf("%w: the replica is switching to another directory", wire.ErrStorage)
	}
	fullBroker := metadata.NoNode
	if space := g.SpaceOf(p); !space.AllowsWrite(internal) {
		if space.Journal().Full {
			return fmt.Errorf("disk full on broker %d (add space to the volume of pawl.journal.dir): %w", g.Node.Self, storage.ErrNoSpace)
		}
		fullBroker = g.Node.Self
	} else if !internal && g.FullBrokers > 0 {
		p.Replica.EachFollower(func(f replica.FollowerStatus) {
			if b := g.BrokerOf(p, f.Node); f.InSync && b != nil && b.DiskFull {
				fullBroker = f.Node
			}
		})
	}
	if fullBroker == metadata.NoNode {
		return nil
	}
	return fmt.Errorf("disk full on broker %d (delete topics, lower retention or add space; "+
		"if pawl.disk.max.bytes is the limit, raise it and restart the broker): %w", fullBroker, storage.ErrNoSpace)
}

// hasRoomToFollow reports whether fetched batches may be appended. An in-sync follower, or one of an internal
// topic, uses part of the reserve, so that what its leader accepted can commit.
func (g *diskGuard) hasRoomToFollow(p *local.Partition) bool {
	mayUseReserve := p.Replica.InSync() || metadata.IsInternal(p.Topic.Name)
	return g.SpaceOf(p).AllowsWrite(mayUseReserve)
}
