package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/broker/server/osmount"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// openForExport opens the data directory of a stopped node, which may be mounted read-only.
func openForExport(dir string) (fsys vfs.FS, unlock func(), err error) {
	lock, err := lockForReading(dir, "stop the broker first, or use pawl consume --json")
	if err != nil {
		return nil, nil, err
	}
	return osmount.New(dir, host.ReadOnly), func() { lock.Close() }, nil
}

func openReadOnly(path string) (vfs.File, error) {
	return host.ReadOnly(filepath.Dir(path)).Open(filepath.Base(path))
}

// singleSegmentFS presents a file as a data directory that has only this segment. It
// supports only Open and List.
type singleSegmentFS struct {
	vfs.FS
	path       string
	name       string // the file name under which it appears in logs/
	baseOffset record.Offset
	size       int64
}

// segmentName matches the file name of a segment, TOPICID-PARTITION.BASEOFFSET.GENERATION.log, and captures
// the last two numbers.
var segmentName = regexp.MustCompile(`^[0-9a-f]{32}-(?:0|[1-9]\d{0,8})\.(0\d{19})\.(0|[1-9]\d{0,9})\.log$`)

// newSingleSegmentFS wraps the segment file at path. If the file was renamed, its base offset is taken
// from its first batch.
func newSingleSegmentFS(path string) (*singleSegmentFS, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, withoutPath(err)
	}
	s := &singleSegmentFS{path: path, name: filepath.Base(path), size: info.Size()}
	if match := segmentName.FindStringSubmatch(s.name); match != nil {
		base, baseErr := strconv.ParseInt(match[1], 10, 64)
		_, generationErr := strconv.ParseUint(match[2], 10, 32)
		if baseErr == nil && generationErr == nil {
			s.baseOffset = record.Offset(base)
			return s, nil
		}
	}
	errNoSegment := errors.New("neither a segment nor a data directory")
	if !info.Mode().IsRegular() {
		return nil, errNoSegment
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, withoutPath(err)
	}
	defer f.Close()
	header := make(record.Batch, record.HeaderSize)
	if _, err := f.ReadAt(header, 0); err != nil || header.Magic() != 2 || header.BaseOffset() < 0 {
		return nil, errNoSegment
	}
	s.baseOffset = header.BaseOffset()
	// Make up a valid name, with zeros for the topic id, the partition and the generation.
	s.name = fmt.Sprintf("%032d-0.%020d.0.log", 0, s.baseOffset)
	return s, nil
}

// logID returns the id of the segment's log, as in file names.
func (s *singleSegmentFS) logID() string {
	id, _, _ := strings.Cut(s.name, ".")
	return id
}

func (s *singleSegmentFS) Open(name string) (vfs.File, error) {
	if name != "logs/"+s.name {
		return nil, fs.ErrNotExist
	}
	return openReadOnly(s.path)
}

func (s *singleSegmentFS) List(dir string) ([]string, error) {
	if dir != "logs" {
		return nil, nil
	}
	return []string{s.name}, nil
}
