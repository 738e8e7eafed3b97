// Package pawltest runs a real Kafka-protocol broker or cluster inside a Go test.
//
//	cluster := pawltest.Start(t, pawltest.Nodes(3))
//	cluster.CreateTopic("orders", 1)
//	app := startApplication(cluster.Addrs())
//	cluster.Leader("orders", 0).Kill()
//
// The nodes run the code of pawl serve in the test's process, on loopback ports and in
// temporary directories, and work with any Kafka client. Parallel tests may each start
// a cluster. Methods report errors with t.Fatalf, so call them from the test's goroutine.
//
// With [Simulate], the cluster runs in memory and in fake time instead, and a seed drives its faults. Fake time
// is the clock of a testing/synctest bubble. It advances only while all goroutines of the test wait on
// channels, timers or the like, so it stops if one waits for a mutex that another holds while time must pass.
// [Cluster.Run] starts an instance of the application under test, which the faults may crash too:
//
//	pawltest.Simulate(t, func(t *testing.T, cluster *pawltest.Cluster) {
//		cluster.Run("processor", runProcessor)
//		cluster.InjectFaults(time.Minute)
//		cluster.AwaitCommitted("processors", "in")
//		err := pawltest.Compare(cluster.Records("in"), cluster.Records("out")).ExactlyOnce()
//		...
//	})
package pawltest

import (
	"context"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/wsl"
	"github.com/pawlbroker/pawl/workloads/chaos/faults"
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
)

// applicationTimeout turns a hang into a test failure where the application must act, which may take a session or
// transaction timeout.
const applicationTimeout = 5 * time.Minute

// maxInputGap is how long the clients may be idle before the faults no longer wait for the application.
const maxInputGap = 10 * time.Second

// TB is the part of testing.TB that a cluster uses.
type TB interface {
	Cleanup(func())
	Errorf(format string, args ...any)
	Failed() bool
	Fatalf(format string, args ...any)
	Helper()
	Logf(format string, args ...any)
	TempDir() string
}

// Cluster is a set of nodes, each both a broker and a voter of the metadata quorum.
type Cluster struct {
	t     TB
	local *localcluster.Cluster
	nodes []*Node

	// These fields are nil unless the cluster is in memory.
	memory    *memory
	timeline  *timeline
	injector  *faults.Injector
	instances []*Instance
}

// Start starts a cluster, by default of one node, and returns when it serves clients.
// The cluster is removed when the test ends. A failed test prints the end of its log.
func Start(t TB, opts ...Option) *Cluster {
	t.Helper()
	o := options{Config: localcluster.Config{Nodes: 1}}
	for _, apply := range opts {
		apply(&o)
	}
	c := &Cluster{t: t}
	var platform localcluster.Platform
	var err error
	switch {
	case o.inMemory:
		c.timeline, err = newTimeline(o.seed)
		c.must(err)
		c.memory = newMemory(c.timeline.seed)
		platform = c.memory
	case o.seed != nil:
		t.Fatalf("pawltest: a seed needs a cluster in memory; use pawltest.Simulate or the option pawltest.InMemory")
	default:
		c.must(wsl.Require("a cluster without the option InMemory"))
		platform = localcluster.Loopback(t.TempDir())
	}
	c.local, err = localcluster.New(context.Background(), o.Config, platform)
	c.must(err)
	t.Cleanup(c.close)
	for _, n := range c.local.Nodes {
		c.nodes = append(c.nodes, &Node{c, n})
	}
	if o.inMemory {
		c.injector = &faults.Injector{Cluster: c.local, Relay: c.memory.relay, Seed: c.timeline.seed, Logf: c.timeline.add,
			Outage: o.outage, HasInput: func() bool { return c.memory.relay.Idle() < maxInputGap }}
	}
	c.Restart() // no node is running yet, so this is their first start
	return c
}

func (c *Cluster) close() {
	// Take the log first, so that it ends with the test and not with the shutdown.
	log := c.local.Log()
	for _, i := range c.instances {
		i.supervised.Crash()
		i.Stop()
	}
	c.check(c.local.Close())
	if c.t.Failed() {
		c.t.Logf("pawltest: end of the cluster's log:\n%s", log)
	}
	if c.timeline != nil { // go test shows it after a failure, and with -v
		c.t.Logf("pawltest: %s", c.timeline.report(c.t))
	}
}

// Addrs returns the bootstrap servers as host:port. They do not change on a restart.
func (c *Cluster) Addrs() (addrs []string) { return c.local.Addrs() }

// Nodes returns all nodes, running or not, in the order of their ids.
func (c *Cluster) Nodes() []*Node { return slices.Clone(c.nodes) }

// Restart kills all running nodes, starts every node with its data, and waits until
// they all serve clients. It heals any partition.
func (c *Cluster) Restart() {
	c.t.Helper()
	c.must(c.local.Restart())
}

// Partition cuts the network between the given nodes and the others, replacing any
// earlier partition. Clients still reach every node.
func (c *Cluster) Partition(side ...*Node) {
	c.t.Helper()
	var ids []int
	for _, n := range c.nodes {
		if slices.Contains(side, n) {
			ids = append(ids, n.local.ID)
		}
	}
	if len(ids) == 0 || len(ids) == len(c.nodes) {
		c.t.Fatalf("pawltest: a partition needs nodes on both sides; use Pause to make a node unreachable for clients")
	}
	c.local.Partition(ids...)
}

// Heal ends the network partition, if there is one.
func (c *Cluster) Heal() { c.local.Partition() }

// AwaitHealthy waits until every node serves clients and every replica is in sync. Call
// it after undoing one fault and before injecting the next.
func (c *Cluster) AwaitHealthy() {
	c.t.Helper()
	c.must(c.local.AwaitHealthy())
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("pawltest: %v", err)
	}
}

// check is like must, but lets the test continue.
func (c *Cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Errorf("pawltest: %v", err)
	}
}
