//go:build containers && linux

package containers

import (
	"flag"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

var soakDuration = flag.Duration("duration", 2*time.Minute, "how long TestSoak produces")

const (
	soakRounds          = 12 // each replaces one container
	soakSamplesPerRound = 5
	soakBytesPerSecond  = 40 << 10
)

// TestSoak runs three small, secured nodes under a light load. Nodes 2 and 3 are stopped or killed in turn. Node 1 lives
// through the run, so that a leak adds up in it.
func TestSoak(t *testing.T) {
	long(t)
	c := newCluster(t, 3, small...)
	c.secure(t)
	c.start()
	topic := traffic.Topic{Name: "soak", Partitions: 6, ValueBytes: 1 << 10}
	topic.Create(c.Cluster)
	groups := traffic.StartGroups(t, c.Cluster, topic)
	producer := traffic.NewProducer(t, c.Cluster, topic)
	producer.Start(soakBytesPerSecond)

	survivor := c.containers[0]
	var memory, descriptors []int
	nextSample := time.Now()
	for round := range soakRounds {
		index := 1 + round%2
		node := c.containers[index]
		peak := node.memoryMiB("VmHWM")
		if round%4 < 2 {
			node.stop()
		}
		node.remove()
		c.launch(index)
		node.awaitLog(readyLine)
		c.AwaitInSync()
		producer.AwaitAcked(producer.AckedBytes() + 1)
		for range soakSamplesPerRound {
			nextSample = nextSample.Add(*soakDuration / (soakRounds * soakSamplesPerRound))
			c.reconnectUntil(t, nextSample)
			memory = append(memory, survivor.memoryMiB("RssAnon"))
			descriptors = append(descriptors, survivor.descriptors())
		}
		first := round * soakSamplesPerRound
		t.Logf("round %d: node 1 has %v MiB and %v descriptors; node %d had peaked at %d MiB; %d KiB are acknowledged",
			round+1, memory[first:], descriptors[first:], index+1, peak, producer.AckedBytes()>>10)
	}

	producer.Stop()
	producer.Verify(traffic.Cleanup{})
	for _, group := range groups {
		group.AwaitConsumed(topic.Name)
	}
	for _, node := range c.containers {
		node.wantRunning()
	}
	wantLevel(t, "memory in MiB", memory, 8)
	wantLevel(t, "descriptors", descriptors, 16)
}

// reconnectUntil logs in to node 1 with a new client every second.
func (c *cluster) reconnectUntil(t *testing.T, end time.Time) {
	for ; time.Now().Before(end); time.Sleep(time.Second) {
		client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.containers[0].addr())}, c.Credentials...)...)
		must(t, err)
		testcluster.Await(t, func() error { return client.Ping(t.Context()) })
		client.Close()
	}
}

func (c *container) descriptors() int {
	entries, err := os.ReadDir("/proc/" + c.state("Pid") + "/fd")
	must(c.t, err)
	return len(entries)
}

// wantLevel compares the medians of the second and the last third of the samples. The first third is the warm-up.
func wantLevel(t *testing.T, name string, samples []int, tolerance int) {
	third := len(samples) / 3
	median := func(part []int) int { return slices.Sorted(slices.Values(part))[len(part)/2] }
	before, after := median(samples[third:2*third]), median(samples[2*third:])
	t.Logf("%s: %d in the second third of the run, and %d in the last", name, before, after)
	if after > before+tolerance {
		t.Errorf("%s grew by more than %d", name, tolerance)
	}
}
