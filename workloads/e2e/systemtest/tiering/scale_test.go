//go:build scale && linux

package tiering

import (
	"cmp"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/internal/sys/procstat"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/load"
)

var objectCount = flag.Int64("objects", 30_000, "the larger number of objects in TestManyObjects")

// TestManyObjects measures three nodes with one tiered partition, and again with ten times as many objects.
func TestManyObjects(t *testing.T) {
	const topic, sweepInterval = "many", 3 * time.Second
	c := newCluster(t, 3, newDirStore(t).url, "pawl.remote.object.bytes=1", "pawl.monitor.interval.ms=10000",
		fmt.Sprint("pawl.remote.sweep.interval.ms=", sweepInterval.Milliseconds()))
	c.Start()
	c.CreateTopic(topic, 1, "remote.storage.enable=true", "local.retention.ms=1")
	// untilReadable times a disruption, until a node serves the oldest record.
	untilReadable := func(survivor *testcluster.Node, disrupt func()) time.Duration {
		start := time.Now()
		disrupt()
		testcluster.Await(t, func() error {
			r, err := load.Fetch(t.Context(), load.Config{Brokers: []string{survivor.Addr}, Topic: topic, Connections: 1, Count: 1, Verify: true})
			if r.Records == 0 {
				return fmt.Errorf("no record: %v", err)
			}
			return err
		})
		return time.Since(start).Round(time.Millisecond)
	}
	written := int64(0)
	for _, objects := range []int64{*objectCount / 10, *objectCount} {
		for written < objects { // in parts, each of which is uploaded within the timeout
			_, err := load.Produce(t.Context(), load.Config{
				Brokers: c.Addrs(), Topic: topic, Connections: 1, Depth: 64, Records: 1, RecordSize: 10, Acks: -1, Count: min(objects-written, 5000),
			})
			must(t, err)
			written = c.awaitOffsets(topic, func(o offsets) bool { return o.LocalStart == o.End }).End
		}
		for _, n := range c.Nodes {
			n.Kill()
		}
		start := untilReadable(c.Nodes[0], c.Start)
		c.AwaitInSync(topic)

		time.Sleep(sweepInterval / 2) // so that the next interval has one whole audit and sweep
		cpuBefore, _ := c.usage()
		time.Sleep(sweepInterval)
		cpu, peakBytes := c.usage()

		leader := c.Leader(topic, 0)
		failover := untilReadable(c.Nodes[int(leader.ID)%len(c.Nodes)], leader.Kill)
		leader.Start()
		c.AwaitInSync(topic)
		t.Logf("%7d objects: start %v, failover %v, peak memory %d MiB, CPU time of an idle sweep interval %v",
			objects, start, failover, peakBytes/mib, cpu-cpuBefore)
	}
}

// usage returns the CPU time of all nodes, and the highest resident memory of any.
func (c cluster) usage() (total time.Duration, peakBytes int64) {
	for _, n := range c.Nodes {
		cpu, cpuErr := procstat.CPU(n.PID())
		bytes, err := procstat.MemoryBytes(n.PID(), "VmHWM")
		must(c.t, cmp.Or(cpuErr, err))
		total, peakBytes = total+cpu, max(peakBytes, bytes)
	}
	return total, peakBytes
}
