package cli

import (
	"runtime"
	"sync"
	"syscall"
)

// adviseHugePages asks Linux to back the start of the heap with huge pages, which saves most page faults and TLB misses.
// The advice outlasts the slice, whose untouched memory the runtime then uses for other objects.
var adviseHugePages = sync.OnceFunc(func() {
	const typicalHeapBytes = 384 << 20
	_ = syscall.Madvise(make([]byte, typicalHeapBytes), syscall.MADV_HUGEPAGE) // the kernel may not support it
	runtime.GC()
})
