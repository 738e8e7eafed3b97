package partition

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/internal/disk/diskspace"
	"github.com/pawlbroker/pawl/broker/internal/disk/logdir"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// A broker has one or more data directories, each with its own store and job queue. Package logdir manages
// their checkpoints and failures. This file holds what the table needs per directory, routes each partition's
// jobs to its directory, and implements logdir.Logs, through which package logdir asks about the logs.

// directory is the table's state for one data directory. The results of its jobs arrive in order,
// but those of different directories do not.
type directory struct {
	*logdir.Dir
	table *Table

	changed []*Partition // need a snapshot in the next checkpoint
	// appendPins has an entry for each outstanding append of a leader, in order. The entry keeps the memory of
	// the Produce request from being freed while the job reads it. It is zero for an append by a coordinator.
	appendPins   []batchPin
	staleResults map[storage.LogID]int // counts the results still to come for dropped partitions
	unreadable   []*Partition          // logs that had a read error at startup
	trash        dirTrash
}

// SetDirs sets the data directories, in place of the single default one that New creates. It must be called
// before any other method.
func (t *Table) SetDirs(dirs []*logdir.Dir) {
	t.dirs = nil
	for _, d := range dirs {
		dir := &directory{Dir: d, table: t, staleResults: map[storage.LogID]int{}}
		d.Logs = dir
		t.dirs = append(t.dirs, dir)
	}
}

// Misplaced reports whether a partition is open in another directory than the image assigns it to.
// That means that the replica was removed from this broker, and may have been added again.
func (t *Table) Misplaced(id storage.LogID) bool {
	p := t.partition(id)
	return p != nil && !t.dirOf(p).HasID(t.image.AssignedDir(t.node.Self, id.Topic, id.Partition))
}

// IsOpen reports whether the table has a partition.
func (t *Table) IsOpen(id storage.LogID) bool { return t.partition(id) != nil }

// CloseDir closes the partitions in a directory that has failed, and returns them.
func (t *Table) CloseDir(index job.Dir, at Moment, out *Out) (closed []storage.LogID) {
	d := t.dirs[index]
	t.mover.dirFailed(d, out)
	err := fmt.Errorf("%w: its data directory on this broker has failed", replica.ErrNotLeader)
	for _, p := range t.sortedPartitions() {
		// A replica whose move has already made a durable copy in another directory stays open.
		if p.dir == index && !t.mover.isAssigning(p) {
			closed = append(closed, p.logID())
			out.unavailable(p)
			const deleteLog = false
			t.Drop(p.logID(), deleteLog, err, at, out)
		}
	}
	d.changed = nil
	return closed
}

func (t *Table) dirOf(p *Partition) *directory { return t.dirs[p.dir] }

// spaceOf returns the free space of the disk that holds a partition.
func (t *Table) spaceOf(p *Partition) *diskspace.Monitor { return &t.dirs[p.dir].Space }

// submit queues a job that changes a partition's log.
func (t *Table) submit(p *Partition, j job.Job, out *Out) { t.submitPinned(p, j, batchPin{}, out) }

// submitPinned is submit for a job that may use the batch of a produce request.
func (t *Table) submitPinned(p *Partition, j job.Job, pin batchPin, out *Out) {
	// During the last phases of a move to another directory, the mover holds the job and submits it later.
	if t.mover.maybeHoldJob(p, j, pin) {
		return
	}
	d := t.dirOf(p)
	// Count an append against the free space. A leader's append also gets its entry in appendPins.
	if a, ok := j.(job.Append); ok {
		d.Space.WriteSubmitted(diskCost(a.Batches))
		if !a.Fetched {
			d.appendPins = append(d.appendPins, pin)
		}
	}
	out.Jobs = append(out.Jobs, job.In(p.dir, j))
}

// consumeStaleResult reports whether a job result belongs to a replica that was dropped, and if so subtracts it
// from staleResults. It must be called once per result. The broker may have a new replica of the partition by
// now, but the old one's results arrive first.
func (d *directory) consumeStaleResult(id storage.LogID) bool {
	n := d.staleResults[id]
	switch {
	case n == 0:
		return false
	case n == 1:
		delete(d.staleResults, id)
	default:
		d.staleResults[id] = n - 1
	}
	assert.Reached("partition: job result for a removed replica")
	return true
}

// fileRemovalBlocked reports whether the directory's store refuses to remove files, in which case compaction would
// only use more space. The store does so while a log that had a read error at startup is still offline, that
// is, until that log is reset or deleted.
//
// The call also removes from the front of d.unreadable the logs that are no longer offline or open.
func (d *directory) fileRemovalBlocked() bool {
	for len(d.unreadable) > 0 {
		if p := d.unreadable[0]; p.offlineErr != nil && d.table.stillOpen(p) {
			return true
		}
		d.unreadable = d.unreadable[1:]
	}
	return false
}

// InUse implements logdir.Logs. It reports whether this directory has synced records of a log (written), and
// whether it has any, counting appends in flight (writing). The copy that a move is making counts too.
func (d *directory) InUse(id storage.LogID) (written, writing bool) {
	if p := d.table.partition(id); p != nil && p.dir == d.Index {
		return p.replica.OnDisk() > 0, p.replica.LogEnd() > 0
	}
	if m := d.table.mover.current; m != nil && m.target == d && m.partition.logID() == id {
		return m.started, true
	}
	return false, false
}

// FileDeleteDelay implements logdir.Logs. A log that is not open gets the broker's default.
func (d *directory) FileDeleteDelay(id storage.LogID) time.Duration {
	if delay, ok := d.table.FileDeleteDelay(id); ok {
		return delay
	}
	return d.table.maintenance.fileDeleteDelay
}
