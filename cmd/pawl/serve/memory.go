package serve

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/pawlbroker/pawl/broker/standalone"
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
	// ballastBytes is the size of the ballast.
	ballastBytes = 32 << 20
	minGCPercent = 25 // the lowest GOGC that gcPercent returns
	// busyBytes is how much the process must allocate in one tuneInterval to count as busy and get a ballast.
	busyBytes = 4 << 20
	// headroomBytes is how far the soft memory limit lies above the request memory.
	headroomBytes = 512 << 20
	// tuneInterval is how often tuneMemory samples the broker's activity.
	tuneInterval = 500 * time.Millisecond
	// idleAfter is how long a broker must be idle before it returns memory to the operating system.
	idleAfter = 10 * time.Second
)

// softLimit returns the Go runtime's memory limit. It grows with the live heap, so
// that a large broker does not collect continuously, but leaves a quarter of the
// cgroup's limit to the page cache, socket buffers and the binary.
func softLimit(requestBytes, cgroupBytes, liveBytes int64) int64 {
	limit := max(requestBytes+headroomBytes, 2*liveBytes)
	if cgroupBytes > 0 {
		limit = min(limit, cgroupBytes/4*3)
	}
	return limit
}

// limitMemory applies softLimit, unless GOMEMLIMIT is set.
func limitMemory(o options) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	debug.SetMemoryLimit(softLimit(o.broker.TCP.RequestMemory, o.cgroupBytes, int64(runtimeBytes("/gc/heap/live:bytes"))))
}

// ballast holds the unused allocation of ballastBytes. It is allocated when the broker becomes busy, and
// dropped once the broker has not been busy for idleAfter.
type ballast struct {
	memory    []byte
	allocated uint64        // by the process, at the last update
	sinceBusy time.Duration // time since the broker was last busy
}

// update is called every tuneInterval with the total bytes that the process has allocated.
func (b *ballast) update(allocated uint64) {
	busy := allocated >= b.allocated+busyBytes
	b.allocated, b.sinceBusy = allocated, b.sinceBusy+tuneInterval
	switch {
	// The ballast's own allocation is added to b.allocated, so that it does not count as activity next time.
	case busy && b.memory == nil:
		b.memory, b.allocated, b.sinceBusy = make([]byte, ballastBytes), allocated+ballastBytes, 0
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
	return int(min(max(100*(scannableBytes+ballastBytes)/max(liveBytes, 1), minGCPercent), 100))
}

// tuneMemory runs until ctx ends. It adjusts the memory limit and GOGC, unless the environment sets them,
// and returns memory to the operating system whenever the broker becomes idle.
func tuneMemory(ctx context.Context, b *standalone.Broker, o options) {
	tick := time.NewTicker(tuneInterval)
	defer tick.Stop()
	// pace enables the ballast and the adjustment of GOGC. It is off if the operator has set GOGC, or if the
	// ballast would take more than an eighth of the cgroup's limit.
	pace := os.Getenv("GOGC") == "" && (o.cgroupBytes == 0 || o.cgroupBytes >= 8*ballastBytes)
	percent, heapBallast := 100, &ballast{allocated: runtimeBytes("/gc/heap/allocs:bytes")}
	last, idle := b.Status(), time.Duration(0)
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		limitMemory(o)
		if pace {
			heapBallast.update(runtimeBytes("/gc/heap/allocs:bytes"))
			if want := gcPercent(runtimeBytes("/gc/scan/heap:bytes"), runtimeBytes("/gc/heap/live:bytes")); want != percent {
				percent = want
				debug.SetGCPercent(percent)
			}
		}
		now := b.Status()
		// idle is the time since the broker last worked. Memory is returned once, when it reaches idleAfter.
		if worked(last, now) {
			idle = 0
		} else if idle += tuneInterval; idle == idleAfter {
			heapBallast.memory = nil
			debug.FreeOSMemory()
		}
		last = now
	}
}

func runtimeBytes(metric string) uint64 {
	sample := []metrics.Sample{{Name: metric}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// worked reports whether the broker did more between two statuses than it does while idle.
// An idle broker still writes its history, scrubs, and serves empty fetches.
func worked(before, after standalone.Status) bool {
	bytes := func(s standalone.Status) int64 {
		return s.Stats.BytesIn + s.Stats.BytesOut + s.Stats.ReplicatedBytes + s.Stats.ReplicatedBytesOut + s.Stats.CleanerReadBytes
	}
	return bytes(before) != bytes(after) || before.Stats.ProduceRequests != after.Stats.ProduceRequests ||
		before.Phase != after.Phase || before.Partitions != after.Partitions
}
