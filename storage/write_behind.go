package storage

import "github.com/pawlbroker/pawl/internal/assert"

// A writeBehind sends journaled appends from their segments to the device soon after they arrive. Otherwise they pile
// up in the page cache until a checkpoint or the kernel writes them all, and commits wait behind that. It makes nothing
// durable, and belongs to the log writer.
type writeBehind struct {
	minBytes int64      // the smallest backlog that is worth a write
	queue    []*segment // those with at least that backlog, which take turns
	// creditBytes may be written back now. It grows at twice the rate of the appends, so that the queue drains without
	// a burst even if all segments join it at once.
	creditBytes int64
}

// newWriteBehind scales with the journal, so that small disks use it too. By default minBytes is 128 KiB.
func newWriteBehind(cfg Config) writeBehind {
	return writeBehind{minBytes: max(cfg.JournalFileBytes/512, pageBytes/4)}
}

func (b *writeBehind) isQueued(seg *segment) bool {
	return seg.backlog.to-seg.backlog.from >= b.minBytes
}

// add records that n bytes are appended to a segment at pos.
func (b *writeBehind) add(seg *segment, pos, n int64) {
	wasQueued := b.isQueued(seg)
	// After a synced append or a rollback, the backlog moves with the segment's end.
	seg.backlog = byteRange{seg.backlog.from + pos - seg.backlog.to, pos + n}
	if !wasQueued && b.isQueued(seg) {
		b.queue = append(b.queue, seg)
	}
	if len(b.queue) > 0 {
		b.creditBytes += 2 * n
	}
}

// takeDue returns the regions to write back with one commit group. They are bounded, so large groups leave most of the
// work to checkpoints, which are then frequent and write more efficiently.
func (b *writeBehind) takeDue() (due []Region) {
	maxBytes := 4 * b.minBytes
	b.creditBytes = min(b.creditBytes, maxBytes)
	for b.creditBytes > 0 && len(b.queue) > 0 {
		seg := b.queue[0]
		b.queue = b.queue[1:]
		n := min(seg.backlog.to-seg.backlog.from, maxBytes)
		if f := seg.file.Load(); f != nil && !seg.gone.Load() {
			assert.Reached("storage: appends written back before a checkpoint")
			due = append(due, Region{Log: seg.log, File: *f, Pos: max(seg.backlog.from, 0), Len: n})
		}
		seg.backlog.from += n
		b.creditBytes -= n
		if b.isQueued(seg) {
			b.queue = append(b.queue, seg)
		}
	}
	if len(b.queue) == 0 {
		b.creditBytes = 0
	}
	return due
}

// reset leaves the backlogs to a checkpoint, which syncs the dirty segments.
func (b *writeBehind) reset(dirty []*segment) {
	for _, seg := range dirty {
		seg.backlog = byteRange{}
	}
	b.queue, b.creditBytes = nil, 0
}
