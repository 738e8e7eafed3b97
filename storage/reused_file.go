package storage

// Reads and recovery never see a stale tail, because they know the segment's size. A salvage may not know it:
//   - An empty file, the marker, is durable before the spare gets the segment's name. It is removed only
//     after the stale tail is durably gone.
//   - The marker's name has the greatest timestamp of the stale batches. Every batch of the segment has a
//     greater one, because an older or equal one starts a new segment. A batch's CRC covers its timestamp but
//     not its offset, so a torn write cannot make a stale batch look new.

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	markerSuffix = ".reused"
	// pageBytes is a multiple of the block size of the usual file systems.
	pageBytes = 4096
	// trimStepBytes is how much of a stale tail is freed at a time. An append to the segment may wait for that.
	trimStepBytes = 16 << 20
)

// A reusedFile is the state of a segment that has a marker.
type reusedFile struct {
	seg         *segment
	newestStale record.Timestamp // the greatest timestamp of the stale batches
	spareSince  time.Duration    // when the file became a spare, on the clock of ReusePolicy.Now

	// mu guards stale, and is held while the file is changed, because a checkpoint trims it in the background.
	mu    sync.Mutex
	stale byteRange // from the end of the last write to the end of the file; empty once nothing is stale
}

func (r *reusedFile) markerName() string {
	return r.seg.nameWithSuffix("." + strconv.FormatInt(int64(r.newestStale), 10) + markerSuffix)
}

// parseMarkerName is the inverse of markerName, without the directory.
func parseMarkerName(name string) (key segmentKey, newestStale record.Timestamp, ok bool) {
	name, isMarker := strings.CutSuffix(name, markerSuffix)
	dot := strings.LastIndexByte(name, '.')
	if !isMarker || dot < 0 {
		return key, 0, false
	}
	timestamp, err := strconv.ParseInt(name[dot+1:], 10, 64)
	id, base, generation, _, ok := parseSegmentName(name[:dot] + ".log")
	return segmentKey{id, int64(base), generation}, record.Timestamp(timestamp), ok && err == nil
}

// rejects reports whether a batch is too old for the segment. r is nil if the segment has no marker.
func (r *reusedFile) rejects(b record.Batch) bool {
	return r != nil && b.MaxTimestamp() <= r.newestStale
}

func (r *reusedFile) staleBytes() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(r.stale.to-r.stale.from, 0)
}

// append writes b at pos, which is the segment's end.
func (r *reusedFile) append(f vfs.File, b []byte, pos int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	end := pos + int64(len(b))
	r.stale.from = end
	// If the write covered only the beginning of its last page, the kernel would read the stale rest of that page from
	// the disk. Pad the write with zeros to the end of the page instead.
	lastPage := end - end%pageBytes
	beginsPartialPage := pos <= lastPage && lastPage < end
	pageIsStale := lastPage+pageBytes <= r.stale.to
	if !beginsPartialPage || !pageIsStale {
		return writeSegment(f, r.seg, b, pos)
	}
	if lastPage > pos {
		if err := writeSegment(f, r.seg, b[:lastPage-pos], pos); err != nil {
			return err
		}
	}
	page := make([]byte, pageBytes)
	copy(page, b[lastPage-pos:])
	return writeSegment(f, r.seg, page, lastPage)
}

// truncate shortens a segment's file, which also removes any stale tail. r is nil if the segment has no marker.
func (r *reusedFile) truncate(f vfs.File, size int64) error {
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.stale.to = 0
	}
	return f.Truncate(size)
}

// trimTails frees the stale tails, without syncing the files. It may run concurrently with the log writer.
func trimTails(files []*reusedFile) error {
	for _, r := range files {
		for r.staleBytes() > 0 {
			if err := r.trimStep(); err != nil {
				return fmt.Errorf("truncate %s: %w", r.seg.name(), err)
			}
		}
	}
	return nil
}

func (r *reusedFile) trimStep() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stale.from >= r.stale.to {
		return nil
	}
	assert.Reached("storage: stale tail of a reused file trimmed")
	size := max(r.stale.from, r.stale.to-trimStepBytes)
	if err := truncateFile(r.seg.open, size); err != nil {
		return err
	}
	r.stale.to = size
	return nil
}

// removeMarkers durably removes markers. The stale tails must be gone: each file is either synced, or removed.
func (v *volume) removeMarkers(names []string) error {
	if len(names) == 0 {
		return nil
	}
	if err := syncDirs(v.fs, logsDir); err != nil {
		return err
	}
	if err := v.removeFiles(names); err != nil {
		return err
	}
	return syncDirs(v.fs, logsDir)
}
