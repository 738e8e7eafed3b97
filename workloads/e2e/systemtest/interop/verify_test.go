//go:build interop

package interop

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// verifiedCluster is three nodes of Apache Kafka or of pawl, with the ids 1 to 3.
type verifiedCluster struct {
	t        *testing.T
	addrs    []string
	commands map[int32][]string
	nodes    map[int32]*child
}

// newVerifiedCluster starts a cluster. prepare returns the command line for a node's properties file.
func newVerifiedCluster(t *testing.T, prepare func(config string) []string, settings ...string) *verifiedCluster {
	c := &verifiedCluster{t: t, commands: map[int32][]string{}, nodes: map[int32]*child{}}
	var controllers, voters []string
	for i := range 3 {
		c.addrs, controllers = append(c.addrs, testcluster.FreeAddress(t)), append(controllers, testcluster.FreeAddress(t))
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, controllers[i]))
	}
	for i := range int32(3) {
		c.commands[i+1] = prepare(writeProperties(t, append([]string{
			"process.roles=broker,controller", fmt.Sprint("node.id=", i+1), "log.dirs=" + t.TempDir(),
			"listeners=PLAINTEXT://" + c.addrs[i] + ",CONTROLLER://" + controllers[i],
			"controller.listener.names=CONTROLLER", "controller.quorum.voters=" + strings.Join(voters, ","),
			"min.insync.replicas=2", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
		}, settings...)...))
	}
	for id := range c.commands {
		c.start(id)
	}
	return c
}

func (c *verifiedCluster) start(id int32) {
	c.nodes[id] = startProcess(c.t, exec.Command(c.commands[id][0], c.commands[id][1:]...))
}

// await polls a node until condition holds.
func (c *verifiedCluster) await(via int32, what string, condition func(context.Context, *kadm.Client) bool) {
	c.t.Helper()
	testcluster.Await(c.t, func() error {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.addrs[via-1]))
		check(c.t, err)
		defer client.Close()
		ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
		defer cancel()
		if !condition(ctx, kadm.NewClient(client)) {
			return fmt.Errorf("still waiting for %s", what)
		}
		return nil
	})
}

func (c *verifiedCluster) awaitPartition(via int32, topic string, ok func(kadm.PartitionDetail) bool) (p kadm.PartitionDetail) {
	c.t.Helper()
	c.await(via, "a change of "+topic, func(ctx context.Context, admin *kadm.Client) bool {
		topics, _ := admin.ListTopics(ctx, topic)
		p = topics[topic].Partitions[0]
		return p.Leader > 0 && ok(p)
	})
	return p
}

// verify runs pawl verify on the healthy cluster, and calls fault with the first partition of its log topic. It
// checks that nothing is left behind, and returns the exit code and the output.
func (c *verifiedCluster) verify(fault func(kadm.PartitionDetail), flags string) (code int, output string) {
	t := c.t
	testcluster.Await(t, func() error { return testcluster.InSync(t.Context(), c.addrs) })
	file := filepath.Join(t.ArtifactDir(), time.Now().Format("150405.000"))
	args := []string{"verify", "--brokers", strings.Join(c.addrs, ","), "--rate=300", "--history", file + ".jsonl", "--out", file + ".html"}
	run, err := launch(t, exec.Command(binary, append(args, strings.Fields(flags)...)...))
	check(t, err)
	defer run.Kill()
	line, err := run.AwaitLines(t.Context(), "inject faults now")
	if err != nil {
		t.Fatal(err, run.Tail(tailBytes))
	}
	if fault != nil {
		topic := regexp.MustCompile(`pawl-verify-\w+-`).FindString(line) + "log"
		p := c.awaitPartition(1, topic, func(kadm.PartitionDetail) bool { return true })
		c.await(1, "records", func(ctx context.Context, admin *kadm.Client) bool {
			ends, _ := admin.ListEndOffsets(ctx, topic)
			return ends[topic][0].Offset > 10
		})
		fault(p)
	}
	code, output = run.ExitCode(), run.Tail(tailBytes)
	t.Logf("%s %s\n%s", filepath.Base(file), flags, output)
	c.await(1, "the deletion of all topics and groups", func(ctx context.Context, admin *kadm.Client) bool {
		topics, topicsErr := admin.ListTopics(ctx)
		groups, groupsErr := admin.ListGroups(ctx)
		return topicsErr == nil && groupsErr == nil && len(topics)+len(groups) == 0
	})
	return code, output
}

func (c *verifiedCluster) awaitFenced(id int32) {
	c.await(id%3+1, "fencing", func(ctx context.Context, admin *kadm.Client) bool {
		brokers, err := admin.ListBrokers(ctx)
		return err == nil && !slices.Contains(brokers.NodeIDs(), id)
	})
}

func (c *verifiedCluster) killLeader(p kadm.PartitionDetail) {
	c.nodes[p.Leader].Kill()
	c.awaitFenced(p.Leader)
	c.start(p.Leader)
}

// pauseLeader wakes a leader after its successor has had time to take writes.
func (c *verifiedCluster) pauseLeader(p kadm.PartitionDetail) {
	check(c.t, c.nodes[p.Leader].Signal(syscall.SIGSTOP))
	c.awaitFenced(p.Leader)
	time.Sleep(4 * time.Second)
	check(c.t, c.nodes[p.Leader].Signal(syscall.SIGCONT))
}

// wantPasses makes runs without faults, with a killed leader, and with a paused one.
func (c *verifiedCluster) wantPasses(runs int, model string) {
	for i := range runs {
		var fault func(kadm.PartitionDetail)
		flags := "--duration 8s"
		switch i % 4 {
		case 1:
			fault, flags = c.killLeader, "--duration 25s"
		case 3:
			fault, flags = c.pauseLeader, "--duration 25s --timeout 4s"
		}
		if code, _ := c.verify(fault, flags+" --model "+model); code != 0 {
			c.t.Errorf("run %d: exit code %d", i, code)
		}
	}
}

// wantLostWrites pauses the only follower, lets the leader acknowledge writes alone, and has the follower replace it.
func (c *verifiedCluster) wantLostWrites(unclean bool, flags string) {
	fault := func(p kadm.PartitionDetail) {
		follower := p.Replicas[0] + p.Replicas[1] - p.Leader
		check(c.t, c.nodes[follower].Signal(syscall.SIGSTOP))
		if unclean {
			c.awaitPartition(p.Leader, p.Topic, func(p kadm.PartitionDetail) bool { return len(p.ISR) == 1 })
		}
		time.Sleep(time.Second)
		c.nodes[p.Leader].Kill()
		check(c.t, c.nodes[follower].Signal(syscall.SIGCONT))
		c.awaitFenced(p.Leader)
		c.start(p.Leader)
	}
	for range 3 { // on a slow machine the fault may miss the writes
		code, output := c.verify(fault, "--workloads log --partitions 1 --replication 2 --config min.insync.replicas=1 --duration 20s "+flags)
		if code == 1 && strings.Contains(output, "is missing from the final log") {
			return
		}
	}
	c.t.Errorf("%s: no lost write was found", flags)
}

func TestVerifyKafka(t *testing.T) {
	jars := fetchJars(t, "testdata/kafka")
	c := newVerifiedCluster(t, func(config string) []string {
		command{args: java(jars, "kafka.tools.StorageTool", "format", "--cluster-id", "cGF3bC1iZW5jaC1rYWZrYQ", "--config", config)}.output(t)
		return java(jars, "-Xmx300m", "kafka.Kafka", config)
	}, "broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=500", "log.cleaner.dedupe.buffer.size=4000000")
	c.wantPasses(20, "kafka")
	c.wantLostWrites(false, "--acks 1")
	c.wantLostWrites(true, "--config unclean.leader.election.enable=true")
}

func TestVerifyPawl(t *testing.T) {
	c := newVerifiedCluster(t, func(config string) []string { return []string{binary, "serve", "--http=", "--config", config} })
	c.wantPasses(4, "strict")
	c.wantPasses(4, "kafka")
}
