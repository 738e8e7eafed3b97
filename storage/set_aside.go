package storage

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// SetAsideDir is the subdirectory of a data directory that holds copies of truncated records. Its files have the
// names and the format of segments. Only an operator reads or removes them.
const SetAsideDir = "set-aside"

const (
	setAsideTempName  = SetAsideDir + "/incomplete.tmp"
	setAsideReadBytes = 1 << 20
)

// SetAside durably copies the batches of a log from an offset on to a file in SetAsideDir, and never changes the log.
// It returns their size, also with ErrNoSpace, which it reports rather than leave less than keepFreeBytes on the disk.
// The store also survives ErrUnknownLog, ErrGone and ErrUnread, which may wrap a *CorruptionError.
//
// The file's name has a checksum of the batches, so a repetition replaces the file, but a different tail does not.
func (lw *logWriter) SetAside(id LogID, from record.Offset, keepFreeBytes int64) (size int64, err error) {
	v, err := lw.View(id)
	if err = errors.Join(lw.checkUsable(), err); err != nil {
		return 0, err
	}
	var checksum uint32
	err = v.eachBatchFrom(from, func(b record.Batch) error {
		if size == 0 {
			from = b.BaseOffset()
		}
		size += int64(len(b))
		checksum = crc32.Update(checksum, castagnoli, b[:record.HeaderSize])
		return nil
	})
	if err != nil || size == 0 {
		return 0, err
	}
	if space, err := vfs.SpaceOf(lw.fs); err == nil && space.Free-size < keepFreeBytes {
		return size, ErrNoSpace
	}
	generation := checksum >> 1 // the highest bit would mark a compacted segment
	err = lw.writeSetAside(v, from, fmt.Sprintf("%s/%s.%020d.%d.log", SetAsideDir, id, from, generation))
	switch {
	case errors.Is(err, fs.ErrNotExist): // an operator has just removed the directory
		return size, fmt.Errorf("%w: %w", ErrGone, err)
	case errors.Is(err, ErrNoSpace), errors.Is(err, ErrUnread):
		return size, errors.Join(err, lw.removeFiles([]string{setAsideTempName}))
	}
	return size, lw.fail(err)
}

// writeSetAside writes the file under a temporary name, so that a crash leaves all of it or none.
func (lw *logWriter) writeSetAside(v View, from record.Offset, name string) error {
	if err := errors.Join(lw.fs.Mkdir(SetAsideDir), lw.removeFiles([]string{setAsideTempName})); err != nil {
		return err
	}
	f, err := lw.fs.Create(setAsideTempName)
	if err != nil {
		return err
	}
	defer f.Close()
	var pos int64
	err = v.eachBatchFrom(from, func(b record.Batch) error {
		n, err := f.WriteAt(b, pos)
		pos += int64(n)
		return err
	})
	if err != nil {
		if names, _ := lw.fs.List(SetAsideDir); !slices.Contains(names, path.Base(setAsideTempName)) {
			return errors.Join(err, fs.ErrNotExist)
		}
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := lw.fs.Rename(setAsideTempName, name); err != nil {
		return err
	}
	return errors.Join(lw.fs.SyncDir(SetAsideDir), lw.fs.SyncDir(""))
}

// eachBatchFrom visits verified copies of the batches from the one that holds an offset.
func (v View) eachBatchFrom(from record.Offset, visit func(record.Batch) error) error {
	for from = max(from, v.Start()); from < v.End(); {
		batches, err := v.ReadBatches(from, setAsideReadBytes)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrUnread, err)
		}
		for _, b := range batches {
			if err := visit(b); err != nil {
				return err
			}
			from = b.NextOffset()
		}
	}
	return nil
}

// A SetAsideFile is a complete file in SetAsideDir.
type SetAsideFile struct {
	Log  LogID
	Name string // without the directory
}

// ListSetAside returns the files that Store.SetAside has written to a data directory, by log and offset.
func ListSetAside(fsys vfs.FS) (files []SetAsideFile, err error) {
	names, err := fsys.List(SetAsideDir)
	for _, name := range names {
		if id, _, _, isIndex, ok := parseSegmentName(name); ok && !isIndex {
			files = append(files, SetAsideFile{id, name})
		}
	}
	return files, err
}
