package memory

import (
	"math"
	"runtime/metrics"
	"sync/atomic"
)

// Unbounded is the size of a budget that applies only under a memory limit.
const Unbounded = math.MaxInt64

// Budget is the memory for one use: a fraction of the process's limit, up to the size that it has without a limit.
type Budget struct{ maxBytes, divisor int64 }

// The budgets, which docs/operations/sizing.md describes. Those of the first group are the defaults of settings.
var (
	Requests     = Budget{256 << 20, 4}
	Compaction   = Budget{128 << 20, 8}
	ChunkCache   = Budget{256 << 20, 8}
	IndexCache   = Budget{32 << 20, 64}
	RemoteObject = Budget{32 << 20, 32}

	Transfers         = Budget{128 << 20, 16} // for each of uploads, downloads and cleanups
	FollowerBacklog   = Budget{64 << 20, 16}
	HTTP              = Budget{224 << 20, 5}
	Allowances        = Budget{TotalBytes - MaxBytes, 10} // the small and medium ones
	SchemaCache       = Budget{64 << 20, 8}
	CopyBuffers       = Budget{Unbounded, 32}
	SocketBacklog     = Budget{Unbounded, 8}
	ChunkResponses    = Budget{Unbounded, 16}
	MetadataResponses = Budget{Unbounded, 16}
)

var processLimitBytes atomic.Int64

// SetLimit sets the memory limit of the process, or 0 for none. No budget may be in use.
func SetLimit(bytes int64) {
	if previous := processLimitBytes.Swap(bytes); previous != bytes {
		classes = newClasses()
	}
}

// IsLimited reports whether the process has a memory limit.
func IsLimited() bool { return processLimitBytes.Load() > 0 }

// Under returns the size of the budget under a limit, which is 0 for none.
func (b Budget) Under(limitBytes int64) int64 {
	if limitBytes <= 0 {
		return b.maxBytes
	}
	return min(b.maxBytes, limitBytes/b.divisor)
}

// Bytes returns the size of the budget in this process.
func (b Budget) Bytes() int64 { return b.Under(processLimitBytes.Load()) }

// Scale reduces n, a part of the budget, by as much as the process's limit reduces the whole.
func (b Budget) Scale(n int) int { return max(int(int64(n)*b.Bytes()/b.maxBytes), 1) }

// readSpare returns how far the process was from a shortage of memory at the latest garbage collection, and the number
// of that collection. A shortage begins early enough to leave room for garbage, the kernel and a burst of other work.
func readSpare() (bytes int64, collection uint64) {
	const reservedBytes = 128 << 20
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(s)
	liveBytes := int64(s[0].Value.Uint64() + s[1].Value.Uint64())
	return (processLimitBytes.Load()-reservedBytes)/3*2 - liveBytes, s[2].Value.Uint64()
}

var copyBufferBytes atomic.Int64

// TakeCopyBuffer charges CopyBuffers for a buffer that only saves system calls, and reports whether it fits. It never
// waits, because slow clients may hold all the others: the caller works in smaller steps instead.
func TakeCopyBuffer(bytes int64) bool {
	fits := copyBufferBytes.Add(bytes) <= CopyBuffers.Bytes()
	if !fits {
		ReturnCopyBuffer(bytes)
	}
	return fits
}

// ReturnCopyBuffer undoes a successful TakeCopyBuffer.
func ReturnCopyBuffer(bytes int64) { copyBufferBytes.Add(-bytes) }
