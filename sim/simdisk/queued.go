package simdisk

// This file models sendfile, which queues a file's cached pages on a socket without copying them. Until they are
// sent, a write to those pages changes what the other side receives. That is a risk when the broker reuses the file
// of a deleted segment, by renaming and overwriting it, and the model detects such writes. It measures time in calls
// to the file system (Stats.Calls).

import (
	"slices"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// A queuedRange is bytes of a file that a socket holds.
type queuedRange struct {
	node     *inode
	name     string // of the file when the bytes were queued
	from, to int64
	until    int64 // the value of Stats.Calls at which they have been sent
}

// QueueOnSocket makes a socket hold n bytes of a file from pos, during the given number of calls or until the
// machine stops. It does nothing if the file is missing, and does not count as a call.
func (d *Disk) QueueOnSocket(name string, pos, n, calls int64) {
	d.dropSent()
	if node := d.find(name); node != nil {
		d.queued = append(d.queued, queuedRange{node, name, pos, pos + n, d.stats.Calls + calls})
	}
}

func (d *Disk) dropSent() {
	d.queued = slices.DeleteFunc(d.queued, func(q queuedRange) bool { return q.until <= d.stats.Calls })
}

// OverwrittenOnSocket returns the former name of a file that was reused while a socket held its bytes, or "".
func (d *Disk) OverwrittenOnSocket() string { return d.overwritten }

// checkQueued records a write of n bytes at pos if it changes queued bytes of a file that has since been renamed for
// reuse. A write under the original name is allowed, because that is how a repair restores corrupt bytes.
func (d *Disk) checkQueued(f *file, pos, n int64) {
	for _, q := range d.queued {
		renamed := q.node == f.inode && q.name != f.name
		unsent := q.until > d.stats.Calls
		overlaps := pos < q.to && q.from < pos+n
		if renamed && unsent && overlaps {
			d.overwritten = q.name
		}
	}
}

// PrepareOverwrite implements vfs.Overwriter, which checks that a file may be reused. evict asks to drop the file's
// pages from the page cache, and that fails while a socket holds bytes of the file.
func (d *Disk) PrepareOverwrite(name string, evict bool) error {
	if err := d.beginCall(); err != nil {
		return err
	}
	node := d.find(name)
	d.dropSent()
	switch {
	case node == nil:
		return notExist("evict", name)
	case evict && slices.ContainsFunc(d.queued, func(q queuedRange) bool { return q.node == node }):
		return pathError("evict", name, vfs.ErrInUse)
	}
	return nil
}
