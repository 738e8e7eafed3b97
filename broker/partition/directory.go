package partition

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/logdir"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// SetDirs sets the data directories, in place of the single default one that New creates. It must be called
// before any other method.
func (t *Table) SetDirs(dirs []*logdir.Dir) {
	t.catalog.Dirs = nil
	t.trash = make([]dirTrash, len(dirs))
	t.writer.pins = make([]pinQueue, len(dirs))
	for _, d := range dirs {
		dir := &local.Directory{Dir: d, StaleResults: map[storage.LogID]int{}}
		d.Logs = dirLogs{dir, t}
		t.catalog.Dirs = append(t.catalog.Dirs, dir)
	}
}

// Misplaced reports whether a partition is open in another directory than the image assigns it to.
// That means that the replica was removed from this broker, and may have been added again.
func (t *Table) Misplaced(id storage.LogID) bool {
	p := t.catalog.Partition(id)
	return p != nil && !t.catalog.DirOf(p).HasID(t.catalog.Image.AssignedDir(t.catalog.Node.Self, id.Topic, id.Partition))
}

// IsOpen reports whether the table has a partition.
func (t *Table) IsOpen(id storage.LogID) bool { return t.catalog.Partition(id) != nil }

// CloseDir closes the partitions in a directory that has failed, and returns them.
func (t *Table) CloseDir(index job.Dir, at EventTime, out *Output) (closed []storage.LogID) {
	d := t.catalog.Dirs[index]
	t.mover.DirFailed(d, out)
	err := fmt.Errorf("%w: its data directory on this broker has failed", replica.ErrNotLeader)
	for _, p := range t.catalog.SortedPartitions() {
		// A replica whose move has already made a durable copy in another directory stays open.
		if p.Dir == index && !t.mover.IsAssigning(p) {
			closed = append(closed, p.LogID())
			p.ReportUnavailable(out)
			const deleteLog = false
			t.Drop(p.LogID(), deleteLog, err, at, out)
		}
	}
	d.Changed = nil
	return closed
}

// Move queues a move of a replica to a directory, in place of any earlier one. A move to the present
// directory only cancels the earlier ones.
func (t *Table) Move(id storage.LogID, to job.Dir, at EventTime, out *Output) error {
	return t.mover.Move(id, to, at, out)
}

// CompleteMove ends the current move if the image has its assignment. It must be called after
// SetImage, before any partition is assigned.
func (t *Table) CompleteMove(out *Output) { t.mover.Complete(out) }

// dirLogs implements logdir.Logs, through which a directory's checkpoints see its partitions.
type dirLogs struct {
	*local.Directory
	table *Table
}

// InUse implements logdir.Logs. It reports whether this directory has synced records of a log (written), and
// whether it has any, counting appends and resets in flight (writing). The copy that a move is making counts too.
func (d dirLogs) InUse(id storage.LogID) (written, writing bool) {
	if p := d.table.catalog.Partition(id); p != nil && p.Dir == d.Index {
		return p.Replica.OnDisk() > 0, p.Replica.LogEnd() > 0 || p.Truncating
	}
	return d.table.mover.CopyInUse(d.Directory, id)
}

// FileDeleteDelay implements logdir.Logs. A log that is not open gets the broker's default.
func (d dirLogs) FileDeleteDelay(id storage.LogID) time.Duration {
	if delay, ok := d.table.FileDeleteDelay(id); ok {
		return delay
	}
	return d.table.maintenance.fileDeleteDelay
}
