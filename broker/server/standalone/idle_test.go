package standalone_test

import (
	"runtime"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/internal/testutil/longtest"
)

// An idle partition takes little memory, whatever was written to it.
func TestIdlePartitionIsSmall(t *testing.T) {
	longtest.Skip(t)
	const (
		partitions = 4000 // enough for buffers and one-time allocations not to count
		limit      = 1700 // bytes of live heap
		pathBytes  = 192  // outside Linux, an open file also keeps its path
	)
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("the race detector pads small allocations; the ordinary build checks this limit")
	}
	// The first such run of a process also fills caches that belong to no partition, and to no node.
	t.Run("warm-up", func(t *testing.T) { bytesPerIdlePartition(t, partitions) })
	got := bytesPerIdlePartition(t, partitions)
	if runtime.GOOS != "linux" {
		got -= pathBytes
	}
	if got > limit {
		t.Errorf("%d bytes for each partition, want at most %d", got, limit)
	}
}

// bytesPerIdlePartition starts a node, writes once to each partition of a new topic, and returns their live heap.
func bytesPerIdlePartition(t *testing.T, partitions int64) int64 {
	w := dial(t, serve(t))
	create := func(name string, partitions int32) {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Version = 7
		topic := wanted(name)
		topic.NumPartitions = partitions
		req.Topics = append(req.Topics, topic)
		if code := ask[*kmsg.CreateTopicsResponse](w, req).Topics[0].ErrorCode; code != 0 {
			t.Fatalf("create: error %d", code)
		}
	}
	create("warm", 1)
	w.write("warm", "v")
	before := live()
	create("idle", int32(partitions))
	created := live()
	for i := range int32(partitions) {
		req := produceOf("idle", plain("v"))
		req.Topics[0].Partitions[0].Partition = i
		if code := w.produce(req).ErrorCode; code != 0 {
			t.Fatalf("produce: error %d", code)
		}
	}
	written := live()
	t.Logf("%d bytes for each partition, %d once it was written", (created-before)/partitions, (written-before)/partitions)
	return (written - before) / partitions
}

// live is how many bytes of the heap are in use.
func live() int64 {
	runtime.GC()
	runtime.GC() // what the first one found finalizers for
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
