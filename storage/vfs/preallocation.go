package vfs

import (
	"sync"
	"sync/atomic"
)

// minPreallocatedBytes is the length from which XFS preallocates for a file.
const minPreallocatedBytes = 64 << 10

// preallocations tracks the open files for which XFS may hold blocks beyond their ends, up to their own length. statfs
// counts those as used, but XFS takes them back before it fails a write.
type preallocations struct {
	enabled atomic.Bool // a measurement has found that the file system is XFS
	files   sync.Map    // the keys are *osFile
}

// track is called before a write that ends at the position end.
func (p *preallocations) track(f *osFile, end int64) {
	if end >= minPreallocatedBytes && p.enabled.Load() {
		p.files.LoadOrStore(f, nil)
	}
}
