package disks

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// startBeforeMount models a power cut of some nodes, after which only their journals have the records: the first
// directory keeps empty segments, and the second none. It starts the nodes on bare mount points, and returns their volumes.
func startBeforeMount(c cluster, nodes ...*testcluster.Node) (volumes []string) {
	for _, n := range nodes {
		n.Pause() // so that none outlives the others
	}
	for _, n := range nodes {
		n.Kill()
		for _, segment := range segments(c.t, n.Dir) {
			must(c.t, os.Truncate(segment, 0))
		}
		must(c.t, os.RemoveAll(filepath.Join(n.MoreDirs[0], "logs")))
		volumes = append(volumes, swapVolume(c.t, n, c.t.TempDir()))
	}
	c.Nodes, nodes = nodes, c.Nodes
	c.Start()
	c.Nodes = nodes
	return volumes
}

func TestJournalVolumesOfAllNodesAreMountedLate(t *testing.T) {
	t.Parallel()
	c := startWithJournalVolumes(t, 3)
	c.MustRun("topic", "config", topic, "--set", "min.insync.replicas=2")
	c.AwaitInSync(topic)
	volumes := startBeforeMount(c, c.Nodes...)
	c.AwaitOutput("the replica is corrupt and offline", "cluster", "health")
	if health := c.mustFail("cluster", "health", "--json"); !strings.Contains(health, "mount that and restart the node") {
		t.Errorf("health does not advise the mount:\n%s", health)
	}
	for i, n := range c.Nodes {
		n.Kill()
		swapVolume(t, n, volumes[i])
		n.Start()
		if strings.Contains(n.Log(), "remove it") {
			t.Errorf("node %d advises removing its journal", n.ID)
		}
	}
	c.AwaitInSync(topic)
	c.wantRecords(10, 10)
	c.produce(0, 10, 20)
	c.StopAndCheck()
	for _, n := range c.Nodes {
		if got := exported(c, n.DataDirs()); got != 30 {
			t.Errorf("node %d has %d records, want 30", n.ID, got)
		}
	}
}

// The returned journal restores the unreplicated partition, and leaves alone those that the peers have refilled.
func TestJournalVolumeOfOneNodeIsMountedLate(t *testing.T) {
	t.Parallel()
	c := startWithJournalVolumes(t, 3)
	c.MustRun("topic", "create", "sole", "--partitions", "1", "--replication", "1")
	must(t, c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "sole", Value: []byte("only")}).FirstErr())
	n := c.Leader("sole", 0)
	volume := startBeforeMount(c, n)[0]
	c.AwaitInSync(topic)
	c.produce(0, 10, 20)
	c.produce(1, 10, 20)
	n.Kill()
	swapVolume(t, n, volume)
	n.Start()
	if got := testcluster.Values(c.Read("sole")...); len(got) != 1 {
		t.Errorf("the unreplicated partition has %q, want its record", got)
	}
	wantText(t, n.Log(), "restored the logs from the journal")
	c.AwaitInSync(topic)
	c.wantRecords(20, 20)
	c.StopAndCheck()
}

// The last eligible replica's volume is really lost, and health's advice reaches the records of the others.
func TestOneOfTheLateJournalVolumesIsLost(t *testing.T) {
	t.Parallel()
	c := startWithJournalVolumes(t, 3)
	volumes := startBeforeMount(c, c.Nodes...)
	c.AwaitOutput("pawl cluster elect "+topic+" 0 --unclean --replica NODE", "cluster", "health", "--json")
	var lastEligible []int32
	client := c.Client()
	testcluster.Await(t, func() error {
		req := kmsg.NewPtrDescribeTopicPartitionsRequest()
		req.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: topic}}
		resp, err := req.RequestWith(t.Context(), client)
		if err != nil {
			return err
		}
		lastEligible = nil
		for _, p := range resp.Topics[0].Partitions {
			lastEligible = append(lastEligible, p.EligibleLeaderReplicas...)
		}
		if len(lastEligible) != 2 {
			return fmt.Errorf("the eligible replicas are %v, want one of each partition", lastEligible)
		}
		return nil
	})
	i := slices.IndexFunc(c.Nodes, func(n *testcluster.Node) bool { return !slices.Contains(lastEligible, n.ID) })
	n := c.Nodes[i]
	n.Kill()
	swapVolume(t, n, volumes[i])
	n.Start()
	for _, partition := range []string{"0", "1"} {
		testcluster.Await(t, func() error {
			if out, err := c.Run("cluster", "elect", topic, partition, "--unclean", "--replica", fmt.Sprint(n.ID)); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	}
	c.AwaitInSync(topic)
	c.wantRecords(10, 10)
}
