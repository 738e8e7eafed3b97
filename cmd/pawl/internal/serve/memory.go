package serve

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/pawlbroker/pawl/broker/server/standalone"
)

// This file tunes Go's garbage collector for a broker. tuneMemory runs beside the broker and periodically
// does four things:
//
//   - It sets the runtime's soft memory limit (softLimit).
//   - It keeps a ballast, a large unused allocation, while the process allocates quickly. Go collects
//     whenever the heap has doubled, which for a small heap is hundreds of times a second. The ballast adds a
//     fixed amount of room, whereas a higher GOGC would multiply the memory of the requests in flight.
//   - It lowers GOGC when requests in flight make the heap large (gcPercent).
//   - It returns memory to the operating system when the broker has had no work for a while.

const (
	// ballastBytes is the size of the ballast, which is allocated in pieces of ballastPieceBytes.
	ballastBytes, ballastPieceBytes = 32 << 20, 1 << 20
	// minGCPercent is the lowest GOGC that gcPercent returns.
	minGCPercent = 25
	// busyBytes is how much the process must allocate in one tuneInterval to count as busy and get a ballast.
	busyBytes = 4 << 20
	// headroomBytes is how far the soft memory limit lies above the request memory.
	headroomBytes = 512 << 20
	// While the live heap is within budgetedBytes, which covers the budgets in docs/operations/sizing.md, garbage may fill the heap
	// only up to budgetedLimitBytes.
	budgetedBytes, budgetedLimitBytes = 1664 << 20, 1792 << 20
	// tuneInterval is how often tuneMemory samples the broker's activity.
	tuneInterval = 500 * time.Millisecond
	// idleAfter is how long a broker must be idle before it returns memory to the operating system.
	idleAfter = 10 * time.Second
)

// softLimit returns the Go runtime's memory limit. It grows with the live heap, so
// that a large broker does not collect continuously, but leaves a quarter of the
// cgroup's limit to the page cache, socket buffers and the binary.
func softLimit(requestBytes, cgroupBytes, liveBytes int64) int64 {
	limit := 2 * liveBytes
	if liveBytes <= budgetedBytes {
		limit = min(limit, budgetedLimitBytes)
	}
	limit = max(limit, requestBytes+headroomBytes)
	if cgroupBytes > 0 {
		limit = min(limit, cgroupBytes/4*3)
	}
	return limit
}

// limitMemory applies softLimit, unless GOMEMLIMIT is set.
func limitMemory(opts options) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	debug.SetMemoryLimit(softLimit(opts.broker.TCP.RequestMemory, opts.cgroupLimitBytes, int64(readRuntimeMetric("/gc/heap/live:bytes"))))
}

// ballast holds the unused allocation of ballastBytes. It is allocated when the broker becomes busy, and
// dropped once the broker has not been busy for idleAfter.
type ballast struct {
	memory    [][]byte
	allocated uint64        // by the process, at the last update
	sinceBusy time.Duration // time since the broker was last busy
}

// update is called every tuneInterval with the total bytes that the process has allocated.
func (b *ballast) update(allocated uint64) {
	busy := allocated >= b.allocated+busyBytes
	b.allocated = allocated
	b.sinceBusy += tuneInterval
	switch {
	case busy && b.memory == nil:
		// The runtime clears all of an allocation that overlaps memory which was used before, and that makes
		// it resident. Small pieces leave most of the ballast untouched.
		for range ballastBytes / ballastPieceBytes {
			b.memory = append(b.memory, make([]byte, ballastPieceBytes))
		}
		b.allocated += ballastBytes // so that the ballast itself does not count as activity next time
		b.sinceBusy = 0
	case busy:
		b.sinceBusy = 0
	case b.sinceBusy >= idleAfter:
		b.memory = nil
	}
}

// gcPercent returns the GOGC, between minGCPercent and 100, at which the heap grows by scannableBytes plus
// ballastBytes between collections. The cost of a collection depends on scannableBytes, the part of the heap
// that has pointers. The rest of liveBytes is mostly request frames, which are not scanned and so need no
// room to grow.
func gcPercent(scannableBytes, liveBytes uint64) int {
	percent := 100 * (scannableBytes + ballastBytes) / max(liveBytes, 1)
	return int(min(max(percent, minGCPercent), 100))
}

// tuneMemory runs until ctx ends. It adjusts the memory limit and GOGC, unless the environment sets them,
// and returns memory to the operating system whenever the broker becomes idle.
func tuneMemory(ctx context.Context, b *standalone.Broker, opts options) {
	tick := time.NewTicker(tuneInterval)
	defer tick.Stop()
	// tuneGC enables the ballast and the adjustment of GOGC. It is off if the operator has set GOGC, or if the
	// ballast would take more than an eighth of the cgroup's limit.
	tuneGC := os.Getenv("GOGC") == "" && (opts.cgroupLimitBytes == 0 || opts.cgroupLimitBytes >= 8*ballastBytes)
	percent := 100
	heapBallast := &ballast{allocated: readRuntimeMetric("/gc/heap/allocs:bytes")}
	lastStatus := b.Status()
	var idle time.Duration // since the broker last did work
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		limitMemory(opts)
		if tuneGC {
			// The ballast counts against the soft limit, so near that it would only cause more collections.
			inUseBytes := int64(readRuntimeMetric("/gc/heap/live:bytes") + readRuntimeMetric("/memory/classes/heap/stacks:bytes"))
			if heapBallast.memory == nil {
				inUseBytes += ballastBytes
			}
			if opts.cgroupLimitBytes > 0 && inUseBytes > opts.cgroupLimitBytes/2 {
				heapBallast.memory = nil
			} else {
				heapBallast.update(readRuntimeMetric("/gc/heap/allocs:bytes"))
			}
			if want := gcPercent(readRuntimeMetric("/gc/scan/heap:bytes"), readRuntimeMetric("/gc/heap/live:bytes")); want != percent {
				percent = want
				debug.SetGCPercent(percent)
			}
		}
		status := b.Status()
		if didWork(lastStatus, status) {
			idle = 0
		} else {
			idle += tuneInterval
		}
		if idle == idleAfter { // once in each idle period
			heapBallast.memory = nil
			debug.FreeOSMemory()
		}
		lastStatus = status
	}
}

func readRuntimeMetric(metric string) uint64 {
	sample := []metrics.Sample{{Name: metric}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// didWork reports whether the broker did more between two statuses than it does while idle.
// An idle broker still saves monitoring data, verifies its files in the background, and serves empty fetches.
func didWork(before, after standalone.Status) bool {
	bytes := func(s standalone.Status) int64 {
		return s.Stats.BytesIn + s.Stats.BytesOut + s.Stats.ReplicatedBytes + s.Stats.ReplicatedBytesOut + s.Stats.CleanerReadBytes
	}
	return bytes(before) != bytes(after) || before.Stats.ProduceRequests != after.Stats.ProduceRequests ||
		before.Phase != after.Phase || before.Partitions != after.Partitions
}
