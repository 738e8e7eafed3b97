package history

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// maxSegmentBytes also bounds the memory for reading, since segments are read whole.
const maxSegmentBytes = 256 << 10

// stream is a sequence of segment files, bounded in size and age.
type stream struct {
	fs          vfs.FS
	name        string
	maxBytes    int64
	spanMs      int64 // a segment has records of one aligned span of time
	retentionMs int64

	segments []segment // in the order written
	// sealed means that the last segment may end in a torn record, so the next append must start a new one.
	sealed bool
}

// segment describes one file of a stream.
type segment struct {
	seq, start, bytes int64 // sequence number, start of its time span, and file size
}

func (s *stream) path(g segment) string {
	return path.Join(Dir, fmt.Sprintf("%s-%010d-%d", s.name, g.seq, g.start))
}

// load finds the stream's segments among the sorted file names of the directory.
func (s *stream) load(names []string) {
	for _, name := range names {
		var g segment
		// Parse the name into g, and skip the file unless that is exactly the name that path gives g.
		if _, err := fmt.Sscanf(name, s.name+"-%d-%d", &g.seq, &g.start); err != nil || path.Base(s.path(g)) != name {
			continue
		}
		if f, err := s.fs.Open(s.path(g)); err == nil {
			g.bytes, _ = f.Size() // an unreadable segment counts as empty
			f.Close()
		}
		s.segments = append(s.segments, g)
	}
	if n := len(s.segments); n > 0 {
		_, intact := s.read(s.segments[n-1])
		s.sealed = !intact
	}
}

func (s *stream) read(g segment) (records [][]byte, intact bool) {
	return parseFile(readFile(s.fs, s.path(g), maxSegmentBytes))
}

// overlapping returns the segments that may have records in [from, to).
func (s *stream) overlapping(from, to int64) []segment {
	return slices.DeleteFunc(slices.Clone(s.segments), func(g segment) bool { return g.start >= to || g.start+s.spanMs <= from })
}

// append writes a record with the time at. It extends the last segment if that is not sealed, covers the
// same time span and has room. Otherwise it deletes old segments as needed and starts a new one.
func (s *stream) append(at int64, payload []byte) error {
	// limit is the size of a full segment. It is at most an eighth of the stream, so that deleting one
	// segment loses only a small part of the history.
	data, limit := appendRecord(nil, payload), min(s.maxBytes/8, maxSegmentBytes)
	if int64(len(fileHeader)+len(data)) > limit {
		return fmt.Errorf("a record of %d bytes does not fit in a segment of %s", len(payload), s.name)
	}
	next := segment{start: floor(at, s.spanMs)}
	if n := len(s.segments); n > 0 {
		last := &s.segments[n-1]
		if !s.sealed && last.start == next.start && last.bytes+int64(len(data)) <= limit {
			err := writeFile(s.fs.Open, s.path(*last), last.bytes, data)
			last.bytes += int64(len(data))
			// A failed write seals the segment. Return the outcome, good or bad, unless the file is gone
			// because an operator has deleted the history: then write the record to a new segment.
			if s.sealed = err != nil; !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		next.seq = last.seq + 1
	}
	// Leave room for the new segment to grow to its full size.
	if err := s.trim(at, s.maxBytes-limit); err != nil {
		return err
	}
	data = append([]byte(fileHeader), data...)
	if err := createFile(s.fs, s.path(next), data); err != nil {
		return err
	}
	next.bytes = int64(len(data))
	s.segments, s.sealed = append(s.segments, next), false
	return nil
}

// maxExpiredAtOnce keeps a clock that briefly jumps ahead from deleting the whole history.
const maxExpiredAtOnce = 2

// trim deletes the oldest segments until the stream fits in maxBytes. It also deletes expired segments, but
// only until the call has deleted maxExpiredAtOnce in all.
func (s *stream) trim(now, maxBytes int64) error {
	var total int64
	for _, g := range s.segments {
		total += g.bytes
	}
	for deleted := 0; len(s.segments) > 0; deleted++ {
		g := s.segments[0]
		if expired := g.start+s.spanMs+s.retentionMs <= now; total <= maxBytes && (!expired || deleted >= maxExpiredAtOnce) {
			break
		}
		if err := s.fs.Remove(s.path(g)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		s.segments, total = s.segments[1:], total-g.bytes
	}
	return nil
}

// floor rounds at down to a multiple of step.
func floor(at, step int64) int64 { return at - (at%step+step)%step }

// readFile returns as much of the start of a file as can be read.
func readFile(fsys vfs.FS, name string, maxBytes int64) []byte {
	f, err := fsys.Open(name)
	if err != nil {
		return nil
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil
	}
	data := make([]byte, min(size, maxBytes))
	n, _ := f.ReadAt(data, 0)
	return data[:n]
}

func writeFile(open func(string) (vfs.File, error), name string, position int64, data []byte) error {
	f, err := open(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, position)
	return errors.Join(err, f.Close())
}

// createFile writes a new file, and first creates the history's directory if that is missing. It leaves no
// file behind after an error.
func createFile(fsys vfs.FS, name string, data []byte) error {
	if err := fsys.Mkdir(Dir); err != nil {
		return err
	}
	err := writeFile(fsys.Create, name, 0, data)
	if err != nil {
		fsys.Remove(name)
	}
	return err
}
