package disaster

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// withDeadNode returns a cluster of three whose node 3 is dead, the records of its topic, and the
// first next step of pawl cluster health.
func withDeadNode(t *testing.T) (c *testcluster.Cluster, values []string, advice string) {
	c = newCluster(t, 3, "pawl.monitor.interval.ms=200")
	c.Start()
	c.CreateTopic("orders", 2)
	values = produceValues(t, c, "orders", "before", 100)
	destroy(t, c.Nodes[2])
	c.AwaitOutput("under-replicated", "cluster", "health")
	out, _ := c.Run("cluster", "health")
	lines := strings.Split(out, "\n")
	if !strings.Contains(lines[1], "cause: node 3") {
		t.Fatalf("the output does not begin with the cause:\n%s", out)
	}
	return c, values, regexp.MustCompile(`next step:.*(\n    - .*)*`).FindString(out)
}

// followAdvice runs the cluster commands in a text, with node 4 as the new node.
func followAdvice(t *testing.T, c *testcluster.Cluster, advice string, want int) {
	t.Helper()
	commands := regexp.MustCompile(`pawl (cluster [a-z ]+ \d+)`).FindAllStringSubmatch(strings.ReplaceAll(advice, "NEW", "4"), -1)
	if len(commands) != want {
		t.Fatalf("%d commands, want %d: %s", len(commands), want, advice)
	}
	for _, command := range commands {
		if out := c.MustRun(append(strings.Fields(command[1]), "--timeout", "1m")...); strings.Contains(out, "warning") {
			t.Errorf("pawl %s: %s", command[1], out)
		}
	}
}

func TestDeadNodeReturnsEmpty(t *testing.T) {
	t.Parallel()
	c, values, advice := withDeadNode(t)
	expectOutput(t, advice, "same --node-id and an empty data directory")
	c.Nodes[2].Start()
	awaitVoters(t, c, 1, 2, 3)
	awaitHealthy(t, c)
	c.Nodes[0].Kill()
	expectValues(t, c, "orders", values)
}

func TestDeadNodeIsReplacedByANewID(t *testing.T) {
	t.Parallel()
	c, values, advice := withDeadNode(t)
	c.Join(c.Nodes[:2], "pawl.monitor.interval.ms=200")
	awaitUnfenced(t, c)
	followAdvice(t, c, advice, 4)
	awaitVoters(t, c, 1, 2, 4)
	awaitHealthy(t, c)
	c.Nodes[0].Kill()
	expectValues(t, c, "orders", values)
}

func TestLiveVoterIsRemovedAfterTheDeadOne(t *testing.T) {
	t.Parallel()
	c, _, _ := withDeadNode(t)
	c.AwaitOutput("voter-silent", "cluster", "health") // the controller, too, knows that node 3 is down
	if out := (commands{c, t}).expect(1, "cluster voters remove 2", "remove the voters that are down"); strings.Contains(out, "try again") {
		t.Error(out)
	}
	c.MustRun("cluster", "voters", "remove", "3")
	c.MustRun("cluster", "voters", "remove", "2")
}

func TestDeadNodeIsUnregisteredFirst(t *testing.T) {
	t.Parallel()
	for _, move := range []string{"rebalance --wait", "drain 3"} {
		t.Run(move, func(t *testing.T) {
			c, values, _ := withDeadNode(t)
			expectOutput(t, c.MustRun("cluster", "unregister", "3"),
				"replica of 2 partitions", "pawl cluster drain 3", "still a voter", "pawl cluster voters remove 3")
			c.AwaitOutput("add a node", "cluster", "rebalance")
			c.AwaitOutput("pawl cluster drain 3", "cluster", "health")
			c.Join(c.Nodes[:2], "pawl.monitor.interval.ms=200")
			awaitUnfenced(t, c)
			c.MustRun(strings.Fields("cluster " + move)...)
			c.MustRun("cluster", "voters", "remove", "3")
			awaitHealthy(t, c)
			expectValues(t, c, "orders", values)
		})
	}
}

// awaitUnfenced waits until node 4 can take replicas.
func awaitUnfenced(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	c.AwaitOutput("dry run", "cluster", "drain", "3", "--dry-run")
}

// The first node of a cluster that has grown was started with only itself in --controllers.
func TestFirstNodeOfAGrownClusterReturnsEmpty(t *testing.T) {
	t.Parallel()
	const interval = "pawl.monitor.interval.ms=200"
	c := newCluster(t, 1, interval)
	first := c.Nodes[0]
	voters := "controller.quorum.voters=1@" + first.PeerAddr
	first.Settings = append(first.Settings, voters, "pawl.peer.listen="+first.PeerAddr)
	c.Start()
	for range 2 {
		n := c.Join(c.Nodes[:1], interval)
		c.MustRun("cluster", "voters", "add", fmt.Sprint(n.ID), "--timeout", "1m")
		voters += fmt.Sprintf(",%d@%s", n.ID, n.PeerAddr)
	}
	c.MustRun("topic", "create", "orders", "--replication", "3")
	values := produceValues(t, c, "orders", "before", 10)
	destroy(t, first)
	c.AwaitOutput("all voters in --controllers and --cluster-id=", "cluster", "health")
	out, _ := c.Run("cluster", "health")
	id := regexp.MustCompile(`--cluster-id=([\w-]{22})`).FindStringSubmatch(out)
	if id == nil {
		t.Fatal(out)
	}
	first.Settings = append(first.Settings, voters, "cluster.id="+id[1])
	first.Start()
	awaitVoters(t, c, 1, 2, 3)
	awaitHealthy(t, c)
	expectValues(t, c, "orders", values)
}

func TestHealthNamesAWrongAdvertisedAddress(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "pawl.monitor.interval.ms=200")
	n := c.Nodes[2]
	correct := n.Settings
	n.Settings = append(slices.Clone(correct), "advertised.listeners=PLAINTEXT://"+testcluster.FreeAddress(t))
	c.Start()
	c.AwaitOutput("node-unreachable  node 3", "cluster", "health")
	n.Stop()
	n.Settings = correct
	n.Start()
	awaitHealthy(t, c)
}

func TestHealthIgnoresBrokersWithoutItsListener(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "pawl.monitor.interval.ms=200")
	n, extra := c.Nodes[0], testcluster.FreeAddress(t)
	n.Settings = append(n.Settings, "listeners=PLAINTEXT://"+n.Addr+",EXTRA://"+extra, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,EXTRA:PLAINTEXT")
	c.Start()
	awaitHealthy(t, c)
	if out, err := exec.Command(n.Binary, "cluster", "health", "--brokers", extra).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
