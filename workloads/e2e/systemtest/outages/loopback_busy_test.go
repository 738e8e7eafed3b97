//go:build outages

package outages

import (
	"cmp"
	"flag"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

var busyTime = flag.Duration("busy", time.Minute, "how long to watch for false fencing")

// leaderEpochs changes whenever a node is fenced, since every node leads a partition.
func leaderEpochs(t *testing.T, c *testcluster.Cluster, topic string) (epochs [nodes]int32) {
	admin := kadm.NewClient(c.Client())
	defer admin.Close()
	topics, err := admin.ListTopics(t.Context(), topic)
	if err = cmp.Or(err, topics.Error()); err != nil {
		t.Fatal(err)
	}
	leaders := map[int32]bool{}
	for i, p := range topics[topic].Partitions {
		epochs[i], leaders[p.Leader] = p.LeaderEpoch, true
	}
	if len(leaders) != nodes {
		t.Errorf("the leaders of %s are %v, want every node", topic, leaders)
	}
	return epochs
}

func TestNoFalseFencingOnBusyMachine(t *testing.T) {
	c := testcluster.New(t, *pawlBinary, nodes)
	startUnfenced(t, c)
	topic := traffic.Topic{Name: "events", Partitions: nodes, ValueBytes: 1000}
	topic.Create(c)
	before, term := leaderEpochs(t, c, topic.Name), describeQuorum(t, c).LeaderEpoch
	count := *burners
	if count < 0 {
		count = 2 * runtime.NumCPU()
	}
	for range count {
		burner := exec.CommandContext(t.Context(), "sh", "-c", "while kill -0 $PPID; do :; done")
		if err := burner.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { burner.Wait() })
	}
	producer := traffic.NewProducer(t, c, topic)
	producer.Start(10_000)
	time.Sleep(*busyTime)
	producer.Stop()
	producer.Verify(topic.Cleanup)
	loadAverage, _ := os.ReadFile("/proc/loadavg") // only Linux has it
	t.Logf("%v on %d cores: %d controller elections; load average %s", *busyTime, runtime.NumCPU(), describeQuorum(t, c).LeaderEpoch-term, loadAverage)
	if after := leaderEpochs(t, c, topic.Name); after != before {
		t.Errorf("a live node was fenced: leader epochs went from %v to %v", before, after)
	}
}
