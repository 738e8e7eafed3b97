package storage

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// A journalCopier writes the journal's batches to their segments during recovery. It joins the batches of each
// segment, and writes different segments in parallel. After a reboot that also saves most reads, which the kernel
// makes for each page that a write covers in part.
type journalCopier struct {
	store *Store
	sizes map[*segment]int64 // of the files so far, including the pending writes

	pending      []pendingCopy
	pendingOf    map[*segment]int // index in pending
	pendingBytes int
}

// A pendingCopy is what awaits being written to one segment, in the order of the journal.
type pendingCopy struct {
	seg     *segment
	patches []patch
}

// add takes one record's batches, which belong to the segment p. It skips a file that ends before the
// batches' position: that file has lost durable bytes, which reconcileLog reports.
func (c *journalCopier) add(p segmentView, rec journalRecord) error {
	size, known := c.sizes[p.seg]
	if !known {
		f, err := p.seg.open()
		switch {
		case errors.Is(err, fs.ErrNotExist) && rec.pos == 0:
			created, err := c.store.createFile(p.seg.name())
			if err != nil {
				return err
			}
			p.seg.file.Store(created)
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		default:
			if size, err = f.Size(); err != nil {
				return fmt.Errorf("size of %s: %w", p.seg.name(), err)
			}
		}
	}
	if size < rec.pos {
		return nil
	}
	// A later truncation may have removed the last batches of the record.
	body := patch{rec.pos, rec.batches[:min(int64(len(rec.batches)), p.size-rec.pos)]}
	c.sizes[p.seg] = max(size, body.end())
	c.store.markDirty(p.seg)

	i, ok := c.pendingOf[p.seg]
	if !ok {
		i = len(c.pending)
		c.pendingOf[p.seg] = i
		c.pending = append(c.pending, pendingCopy{seg: p.seg})
	}
	c.pending[i].patches = append(c.pending[i].patches, body)
	c.pendingBytes += len(body.bytes)
	return nil
}

// flush writes the batches that were added.
func (c *journalCopier) flush() error {
	err := vfs.ForEach(c.store.fs, len(c.pending), c.pendingBytes/minWorkerBytes, func(i int) error { return c.pending[i].write() })
	c.pending, c.pendingBytes = nil, 0
	clear(c.pendingOf)
	return err
}

func (p pendingCopy) write() error {
	f, err := p.seg.open()
	if err != nil {
		return err
	}
	buf := joinBuffers.Get().(*[maxJoinBytes]byte)
	defer joinBuffers.Put(buf)
	for rest := p.patches; len(rest) > 0; {
		joined := rest[0]
		rest = rest[1:]
		if len(joined.bytes) < maxJoinBytes {
			joined.bytes = append(buf[:0], joined.bytes...)
			for ; len(rest) > 0 && rest[0].pos == joined.end() && len(joined.bytes)+len(rest[0].bytes) <= maxJoinBytes; rest = rest[1:] {
				joined.bytes = append(joined.bytes, rest[0].bytes...)
			}
		}
		if err := writeSegment(f, p.seg, joined.bytes, joined.pos); err != nil {
			return err
		}
	}
	return nil
}
