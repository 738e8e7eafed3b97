package broker_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// TestCostOfAReplicatedBatch bounds the counts that set the CPU time of a write. They cover all three nodes, with their
// heartbeats, and the allocations include those of the test's network and disks. Lower a limit when its count falls.
func TestCostOfAReplicatedBatch(t *testing.T) {
	const partitions, batches = 10, 500
	w := newTestCluster(t, 3, 3)
	w.ready()
	w.nodes[1].create("t", partitions)
	produce := func(count int32) {
		for i := range count {
			w.produce("t", i%partitions)
		}
	}
	var calls, jobs, writes, syncs int64
	w.onCall = func(metadata.NodeID, kmsg.Request) bool { calls++; return false }
	w.onJob = func(job.Job) { jobs++ }
	addDiskCounts := func(sign int64) {
		for _, n := range w.nodes {
			writes += sign * n.disk.Stats().Writes
			syncs += sign * n.disk.Stats().Syncs
		}
	}
	allocations := testing.AllocsPerRun(1, func() { // runs once more beforehand
		calls, jobs, writes, syncs = 0, 0, 0, 0
		addDiskCounts(-1)
		produce(batches)
		addDiskCounts(1)
	})
	check := func(name string, total int64, limit float64) {
		if each := float64(total) / batches; each == 0 || each > limit {
			t.Errorf("%.2f %s for each batch, want at most %g", each, name, limit)
		}
	}
	check("requests to peers", calls, 7)
	check("disk jobs", jobs, 3.1)
	check("writes", writes, 6.1)
	check("syncs", syncs, 3.1)
	if !assert.Slow {
		check("allocations", int64(allocations), 350)
	}
}
