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

// stream is an append-only sequence of segment files, bounded in size and age. The Store has one for each resolution
// of its metrics, and two for events. All times in this file are in milliseconds.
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
	seq   int64 // sequence number
	start int64 // of its time span
	bytes int64
}

func (s *stream) path(seg segment) string {
	return path.Join(Dir, fmt.Sprintf("%s-%010d-%d", s.name, seg.seq, seg.start))
}

// load finds the stream's segments among the sorted file names of the directory.
func (s *stream) load(names []string) {
	for _, name := range names {
		var seg segment
		_, err := fmt.Sscanf(name, s.name+"-%d-%d", &seg.seq, &seg.start)
		// Skip a file whose name is not exactly that of a segment of this stream.
		if err != nil || path.Base(s.path(seg)) != name {
			continue
		}
		if f, err := s.fs.Open(s.path(seg)); err == nil {
			seg.bytes, _ = f.Size() // an unreadable segment counts as empty
			f.Close()
		}
		s.segments = append(s.segments, seg)
	}
	if n := len(s.segments); n > 0 {
		_, intact := s.readSegment(s.segments[n-1])
		s.sealed = !intact
	}
}

func (s *stream) readSegment(seg segment) (records [][]byte, intact bool) {
	return parseFile(readFile(s.fs, s.path(seg), maxSegmentBytes))
}

// overlapping returns the segments that may have records in [from, to).
func (s *stream) overlapping(from, to int64) []segment {
	return slices.DeleteFunc(slices.Clone(s.segments), func(seg segment) bool { return seg.start >= to || seg.start+s.spanMs <= from })
}

// append writes a record with the time at. It extends the last segment if that is not sealed, covers the
// same time span and has room. Otherwise it deletes old segments as needed and starts a new one.
func (s *stream) append(at int64, payload []byte) error {
	data := appendRecord(nil, payload)
	// A segment is at most an eighth of the stream, so that deleting one loses only a small part of the
	// history.
	fullSegmentBytes := min(s.maxBytes/8, maxSegmentBytes)
	if int64(len(fileHeader)+len(data)) > fullSegmentBytes {
		return fmt.Errorf("a record of %d bytes does not fit in a segment of %s", len(payload), s.name)
	}
	next := segment{start: roundDown(at, s.spanMs)}
	if n := len(s.segments); n > 0 {
		last := &s.segments[n-1]
		if !s.sealed && last.start == next.start && last.bytes+int64(len(data)) <= fullSegmentBytes {
			err := writeFile(s.fs.Open, s.path(*last), last.bytes, data)
			last.bytes += int64(len(data))
			s.sealed = err != nil
			// If an operator has deleted the history, the file is gone, and the record goes to a new segment.
			if !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		next.seq = last.seq + 1
	}
	// Leave room for the new segment to grow to its full size.
	if err := s.trim(at, s.maxBytes-fullSegmentBytes); err != nil {
		return err
	}
	data = append([]byte(fileHeader), data...)
	if err := createFile(s.fs, s.path(next), data); err != nil {
		return err
	}
	next.bytes = int64(len(data))
	s.segments = append(s.segments, next)
	s.sealed = false
	return nil
}

// maxExpiredAtOnce keeps a clock that briefly jumps ahead from deleting the whole history.
const maxExpiredAtOnce = 2

// trim deletes the oldest segments until the stream fits in maxBytes. It also deletes expired segments, but
// only until the call has deleted maxExpiredAtOnce in all.
func (s *stream) trim(now, maxBytes int64) error {
	var total int64
	for _, seg := range s.segments {
		total += seg.bytes
	}
	for deleted := 0; len(s.segments) > 0; deleted++ {
		seg := s.segments[0]
		expired := seg.start+s.spanMs+s.retentionMs <= now
		mustDelete := total > maxBytes || (expired && deleted < maxExpiredAtOnce)
		if !mustDelete {
			break
		}
		if err := s.fs.Remove(s.path(seg)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		s.segments = s.segments[1:]
		total -= seg.bytes
	}
	return nil
}

// roundDown rounds at down to a multiple of step.
func roundDown(at, step int64) int64 { return at - (at%step+step)%step }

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
