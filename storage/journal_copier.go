package storage

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// A journalCopier writes the journal's batches to their segments during recovery. It joins the batches of each
// segment, and writes different segments in parallel. Joining also saves reads when the page cache is cold, because
// the kernel must read every page that a write covers only in part.
type journalCopier struct {
	files *segmentFiles
	sizes map[*segment]int64 // of the files so far, including the pending writes

	pending      []pendingCopy
	pendingOf    map[*segment]int // index in pending
	pendingBytes int
}

// A pendingCopy holds the unwritten patches of one segment, in the order of the journal.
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
			created, err := c.files.createFile(p.seg.name())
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
	// p.size is the size that the segment must end up with. It excludes the last batches of the record if a later
	// truncation has removed them.
	body := patch{rec.pos, rec.batches[:min(int64(len(rec.batches)), p.size-rec.pos)]}
	c.sizes[p.seg] = max(size, body.end())
	c.files.markDirty(p.seg) // the next checkpoint must sync it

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
	err := vfs.ForEach(c.files.fs, len(c.pending), c.pendingBytes/minWorkerBytes, func(i int) error { return c.pending[i].write() })
	c.pending, c.pendingBytes = nil, 0
	clear(c.pendingOf)
	return err
}

// joinPatches joins the first patch with those that directly follow it in the file, as far as they fit in buf.
// A first patch that is at least as large as buf is returned without a copy.
func joinPatches(buf *[maxJoinBytes]byte, patches []patch) (joined patch, rest []patch) {
	joined, rest = patches[0], patches[1:]
	if len(joined.bytes) >= maxJoinBytes {
		return joined, rest
	}
	joined.bytes = append(buf[:0], joined.bytes...)
	for ; len(rest) > 0; rest = rest[1:] {
		next := rest[0]
		if next.pos != joined.end() || len(joined.bytes)+len(next.bytes) > maxJoinBytes {
			break
		}
		joined.bytes = append(joined.bytes, next.bytes...)
	}
	return joined, rest
}

func (p pendingCopy) write() error {
	f, err := p.seg.open()
	if err != nil {
		return err
	}
	buf := joinBuffers.Get().(*[maxJoinBytes]byte)
	defer joinBuffers.Put(buf)
	for rest := p.patches; len(rest) > 0; {
		var joined patch
		joined, rest = joinPatches(buf, rest)
		if err := writeSegment(f, p.seg, joined.bytes, joined.pos); err != nil {
			return err
		}
	}
	return nil
}
