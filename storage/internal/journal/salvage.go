package journal

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// This file has the functions for salvage: recovering what is still readable from a corrupt journal.

// Files returns the numbers of a journal's files in ascending order.
func Files(fsys vfs.FS, dir string) ([]Seq, error) { return listFiles(fsys, dir) }

// ScanIntact gives f every intact group in the files from first on, including those
// after a corrupt group or header. The caller finds missing groups by their numbers.
func ScanIntact(fsys vfs.FS, dir string, first Seq, f func(Group) error) error {
	seqs, err := listFiles(fsys, dir)
	if err != nil {
		return err
	}
	for _, seq := range seqs {
		if seq < first {
			continue
		}
		buf, err := readFile(fsys, filePath(dir, seq))
		if err != nil {
			return err
		}
		for pos := int64(sectorSize); pos < int64(len(buf)); {
			g, err := decodeGroup(buf[pos:], seq)
			if err != nil {
				pos += sectorSize
				continue
			}
			g.Pos = pos
			pos += g.Size
			if err := f(g); err != nil {
				return err
			}
		}
	}
	return nil
}

// CreateEmpty durably creates the file seq of a journal whose next group has the number first.
func CreateEmpty(fsys vfs.FS, dir string, seq Seq, first uint64) error {
	file, err := (&Journal{fs: fsys, dir: dir}).create(seq, first)
	if file != nil {
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		return fmt.Errorf("create %s: %w", filePath(dir, seq), err)
	}
	return nil
}
