package disaster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// newQuorumTopic returns a cluster whose node 3 leads the topic orders under quorum commit, and the topic's values.
func newQuorumTopic(t *testing.T) (*testcluster.Cluster, []string) {
	c := newCluster(t, 3, fastHealth, "pawl.recovery.wait.ms=500")
	c.Nodes[2].HTTP = testcluster.FreeAddress(t)
	c.Start()
	c.CreateTopic("orders", 1, "min.insync.replicas=2", "pawl.commit=quorum")
	placeOn(t, c, "orders", 3, 1, 2)
	testcluster.Await(t, func() error {
		if metricValue(t, c.Nodes[2], "pawl_quorum_commit_partitions") == 0 {
			return errors.New("the leader has not declared quorum commit")
		}
		return nil
	})
	return c, produceValues(t, c, "orders", "before", 10)
}

// startWithoutNode3 starts nodes 1 and 2, and waits until they have replaced node 3 as the leader.
func startWithoutNode3(c *testcluster.Cluster) {
	all := c.Nodes
	c.Nodes = all[:2]
	c.Start()
	c.AwaitPartition("orders", 0, func(p kadm.PartitionDetail) bool { return len(p.ISR) == 2 && p.Leader != 3 })
	c.Nodes = all
}

// awaitHighWatermark waits for the high watermark of orders-0. It asks only the leader, since other nodes may be paused.
func awaitHighWatermark(t *testing.T, client *kgo.Client, leader *testcluster.Node, want int64) {
	t.Helper()
	latest := kmsg.NewListOffsetsRequestTopicPartition()
	latest.Timestamp = -1
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "orders", Partitions: []kmsg.ListOffsetsRequestTopicPartition{latest}}}
	testcluster.Await(t, func() error {
		resp, err := req.RequestWith(t.Context(), client.Broker(int(leader.ID)))
		if err != nil {
			return err
		}
		if p := resp.Topics[0].Partitions[0]; p.Offset != want {
			return fmt.Errorf("the high watermark is %d (error code %d), want %d", p.Offset, p.ErrorCode, want)
		}
		return nil
	})
}

// runAdvice runs the command that a pattern finds in an advice, as a shell does.
func runAdvice(t *testing.T, advice, pattern string) string {
	t.Helper()
	line := regexp.MustCompile(pattern).FindString(advice)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", line)
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if line == "" || err != nil {
		t.Fatalf("%q of %s: %v\n%s", line, advice, err, out)
	}
	return string(out)
}

func TestLateReplicaSetsItsTailAside(t *testing.T) {
	t.Parallel()
	c, want := newQuorumTopic(t)
	late := c.Nodes[2]
	client := c.Client(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.DefaultProduceTopic("orders"))
	must(t, client.ProduceSync(t.Context(), kgo.StringRecord("replicated")).FirstErr())
	want = slices.Concat(want, []string{"replicated"}, produceValues(t, c, "orders", "committed", 1))
	c.Nodes[0].Kill()
	c.Nodes[1].Kill()
	must(t, client.ProduceSync(t.Context(), kgo.StringRecord("doubtful")).FirstErr())
	late.Kill()
	startWithoutNode3(c)
	want = append(want, produceValues(t, c, "orders", "after", 10)...)

	const notice = "set aside records that the leader lacked, of orders-0"
	late.Start()
	awaitHealthy(t, c)
	c.AwaitOutput(notice, "cluster", "health")
	for _, n := range c.Nodes { // so that none remembers the notice
		n.Kill()
	}
	c.Start()
	c.AwaitOutput(notice, "cluster", "health")
	placeOn(t, c, "orders", 3, 1, 2)
	expectValues(t, c, "orders", want)

	advice, _ := c.Run("cluster", "health")
	records := runAdvice(t, advice, `pawl dump [^;]+`)
	requireContains(t, records, `"topic":"orders"`, `"offset":12`, `"doubtful"`)
	if strings.Count(records, "\n") != 1 {
		t.Errorf("want one record:\n%s", records)
	}
	requireContains(t, c.MustRun("dump", filesOf(t, late, "set-aside/*")[0]), "offsets=[12,13)")
	dir := filepath.Dir(filesOf(t, late, "set-aside/*")[0])
	if out, err := c.Run("dump", "--records", dir, "--topic", "other"); err == nil {
		t.Errorf("an export of nothing has succeeded: %s", out)
	}
	requireContains(t, c.MustRun("dump", "--records", dir, "--topic", "orders"), `"doubtful"`)
	runAdvice(t, advice, `rm -r .+/set-aside'?`)
	testcluster.Await(t, func() error {
		if out, err := c.Run("cluster", "health"); err != nil || strings.Contains(out, notice) {
			return fmt.Errorf("health is not clean: %s", out)
		}
		return nil
	})
}

// TestLateReplicaAfterARestoredDisk loses the second copy of records that node 2 never received.
func TestLateReplicaAfterARestoredDisk(t *testing.T) {
	t.Parallel()
	for _, knowsCommit := range []bool{true, false} {
		t.Run(fmt.Sprint("knows the commit: ", knowsCommit), func(t *testing.T) {
			c, want := newQuorumTopic(t)
			restored, late := c.Nodes[0], c.Nodes[2]
			client := c.Client(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.DefaultProduceTopic("orders"))
			must(t, client.ProduceSync(t.Context(), kgo.StringRecord("replicated")).FirstErr())
			awaitHighWatermark(t, client, late, 11)
			c.Nodes[1].Pause()
			restored.Pause()
			must(t, client.ProduceSync(t.Context(), kgo.StringRecord("committed")).FirstErr())
			late.Pause()
			backup, beforeCommit := copyDir(t, restored), copyDir(t, late)
			late.Resume()
			restored.Resume()
			awaitHighWatermark(t, client, late, 12)
			restored.Kill()
			c.Nodes[1].Kill()
			resume := late.Resume
			if late.Pause(); !knowsCommit {
				late.Kill()
				restoreDir(t, late, beforeCommit) // as after a crash before the high watermark is saved
				resume = late.Start
			}
			restoreDir(t, restored, backup)
			startWithoutNode3(c)
			resume()
			if knowsCommit {
				c.MustRun(advised(c, "keeps committed records (offsets 11 to 11)")[0]...)
			} else {
				c.AwaitOutput("set aside", "cluster", "health")
				runAdvice(t, fmt.Sprintf("pawl dump --records '%s/set-aside' --topic orders | "+
					"pawl produce orders --json --brokers %s", late.Dir, c.Addrs()[0]), ".+")
			}
			awaitHealthy(t, c)
			expectValues(t, c, "orders", append(want, "replicated", "committed"))
		})
	}
}
