package local

import (
	"github.com/pawlbroker/pawl/broker/partition/diskspace"
	"github.com/pawlbroker/pawl/broker/partition/logdir"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Directory is the table's state for one data directory. The results of its jobs arrive in order,
// but those of different directories do not.
type Directory struct {
	*logdir.Dir
	Changed      []*Partition          // need a snapshot in the next checkpoint
	StaleResults map[storage.LogID]int // counts the results still to come for dropped partitions
	Unreadable   []*Partition          // logs that had a read error at startup
	Watermarks   WatermarkQueue
}

// Arguments of diskspace.Monitor.AllowsWrite.
const (
	EssentialWrite = true  // may use half of the disk reserve
	OrdinaryWrite  = false // may use none of it
)

// DirOf returns the directory that holds a partition.
func (c *Catalog) DirOf(p *Partition) *Directory { return c.Dirs[p.Dir] }

// SpaceOf returns the free space of the disk that holds a partition.
func (c *Catalog) SpaceOf(p *Partition) *diskspace.Monitor { return &c.Dirs[p.Dir].Space }

// MarkChanged includes a partition in the next checkpoint of its directory.
func (c *Catalog) MarkChanged(p *Partition) {
	if !p.Saves.Has(SnapshotQueued) {
		d := c.DirOf(p)
		p.Saves |= SnapshotQueued
		d.Changed = append(d.Changed, p)
	}
}

// PartitionForResult returns the partition for the final result of a job that changes a log, and must be called once
// for it. It returns nil if that replica was dropped. The broker may have a new replica of the partition by now, but
// the old one's results arrive first.
func (c *Catalog) PartitionForResult(dir job.Dir, id storage.LogID) *Partition {
	stale := c.Dirs[dir].StaleResults
	switch stale[id] {
	case 0:
		return c.Partition(id)
	case 1:
		delete(stale, id)
	default:
		stale[id]--
	}
	assert.Reached("partition: job result for a removed replica")
	return nil
}

// FileRemovalBlocked reports whether the directory's store refuses to remove files, in which case compaction would
// only use more space. The store does so while a log that had a read error at startup is still offline, that
// is, until that log is reset or deleted.
func (d *Directory) FileRemovalBlocked() bool {
	for len(d.Unreadable) > 0 {
		if p := d.Unreadable[0]; p.OfflineErr != nil && p.IsOpen() {
			return true
		}
		d.Unreadable = d.Unreadable[1:]
	}
	return false
}

// DiskCost estimates the space that an append takes. Each batch is written twice: to its segment and to the
// journal.
func DiskCost(batches []record.Batch) int64 { return 2 * BatchBytes(batches) }

// BatchBytes returns the total size of batches.
func BatchBytes(batches []record.Batch) (n int64) {
	for _, b := range batches {
		n += int64(len(b))
	}
	return n
}
