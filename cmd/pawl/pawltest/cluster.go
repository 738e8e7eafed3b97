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
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/peerproxy"
	"github.com/pawlbroker/pawl/internal/ports"
)

const (
	maxNodes = 9
	// timeout turns a hang into a test failure.
	timeout = time.Minute
	// applicationTimeout replaces it where the application must act, which may take a session or transaction timeout.
	applicationTimeout = 5 * time.Minute
)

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
	t       TB
	nodes   []*Node
	network peerNetwork
	log     logTail

	// These fields are nil unless the cluster is in memory.
	memory    *memory
	timeline  *timeline
	instances []*Instance
}

// peerNetwork carries the traffic between nodes.
type peerNetwork interface {
	Partition(side ...int)
	Heal()
	Close()
}

// Start starts a cluster, by default of one node, and returns when it serves clients.
// The cluster is removed when the test ends. A failed test prints the end of its log.
func Start(t TB, opts ...Option) *Cluster {
	t.Helper()
	o := options{nodes: 1}
	for _, apply := range opts {
		apply(&o)
	}
	c := &Cluster{t: t}
	c.must(o.validate())
	if o.inMemory {
		c.must(c.addNodesInMemory(o))
	} else {
		c.must(c.addNodesOnLoopback(o))
	}
	c.Restart() // no node is running yet, so this is their first start
	return c
}

// nodeAddrs are the addresses of a node.
type nodeAddrs struct {
	client string
	peer   string // of its peer listener
	voter  string // at which other nodes reach the peer listener
}

// addNodesOnLoopback puts each peer port behind a proxy, so that Partition can block the traffic between nodes.
func (c *Cluster) addNodesOnLoopback(o options) error {
	network := peerproxy.New()
	c.network = network
	dir := c.t.TempDir()
	var reservations ports.Reservations
	c.t.Cleanup(func() {
		c.close()
		reservations.Release()
	})
	return c.addNodes(o, dir, func(id int) (nodeAddrs, error) {
		reserved, err := reservations.ReserveAddresses(3)
		if err != nil {
			return nodeAddrs{}, err
		}
		addrs := nodeAddrs{client: reserved[0], peer: reserved[1], voter: reserved[2]}
		if o.nodes == 1 {
			return addrs, nil
		}
		return addrs, network.Proxy(id, addrs.voter, addrs.peer)
	})
}

func (c *Cluster) addNodesInMemory(o options) (err error) {
	if c.timeline, err = newTimeline(o.seed); err != nil {
		return err
	}
	c.memory = newMemory(c.timeline.seed)
	c.network = c.memory
	c.t.Cleanup(c.close)
	return c.addNodes(o, "/memory", func(int) (nodeAddrs, error) {
		client, peer := c.memory.addMachine()
		return nodeAddrs{client: client, peer: peer, voter: peer}, nil
	})
}

// addNodes configures the nodes without starting them. A single node has no peer listener.
func (c *Cluster) addNodes(o options, dir string, allocate func(id int) (nodeAddrs, error)) error {
	var voters []string
	for id := 1; id <= o.nodes; id++ {
		addrs, err := allocate(id)
		if err != nil {
			return err
		}
		n := &Node{cluster: c, id: id, addr: addrs.client}
		n.settings = append(o.allSettings(), fmt.Sprint("node.id=", id), "listeners=PLAINTEXT://"+addrs.client)
		n.dataDir = fmt.Sprintf("%s/%d", dir, id)
		c.nodes = append(c.nodes, n)
		if o.nodes == 1 {
			return nil
		}
		n.settings = append(n.settings, "pawl.peer.listen="+addrs.peer)
		voters = append(voters, fmt.Sprintf("%d@%s", id, addrs.voter))
	}
	for _, n := range c.nodes {
		n.settings = append(n.settings, "controller.quorum.voters="+strings.Join(voters, ","))
	}
	return nil
}

func (c *Cluster) close() {
	// Take the log first, so that it ends with the test and not with the shutdown.
	log := c.log.String()
	for _, i := range c.instances {
		i.crash()
		i.Stop()
	}
	for _, n := range c.nodes {
		n.Kill()
	}
	c.network.Close()
	if c.t.Failed() {
		c.t.Logf("pawltest: end of the cluster's log:\n%s", log)
	}
	if c.timeline != nil { // go test shows it after a failure, and with -v
		c.t.Logf("pawltest: %s", c.timeline.report(c.t))
	}
}

// Addrs returns the bootstrap servers as host:port. They do not change on a restart.
func (c *Cluster) Addrs() (addrs []string) {
	for _, n := range c.nodes {
		addrs = append(addrs, n.addr)
	}
	return addrs
}

// Nodes returns all nodes, running or not, in the order of their ids.
func (c *Cluster) Nodes() []*Node { return slices.Clone(c.nodes) }

// Restart kills all running nodes, starts every node with its data, and waits until
// they all serve clients. It heals any partition.
func (c *Cluster) Restart() {
	c.t.Helper()
	for _, n := range c.nodes {
		n.Kill()
	}
	c.Heal()
	for _, n := range c.nodes {
		c.must(n.start())
	}
	c.AwaitHealthy()
}

// Partition cuts the network between the given nodes and the others, replacing any
// earlier partition. Clients still reach every node.
func (c *Cluster) Partition(side ...*Node) {
	c.t.Helper()
	var ids []int
	for _, n := range c.nodes {
		if slices.Contains(side, n) {
			ids = append(ids, n.id)
		}
	}
	if len(ids) == 0 || len(ids) == len(c.nodes) {
		c.t.Fatalf("pawltest: a partition needs nodes on both sides; use Pause to make a node unreachable for clients")
	}
	c.network.Partition(ids...)
	for _, n := range c.nodes {
		sideSize := len(ids)
		if !slices.Contains(ids, n.id) {
			sideSize = len(c.nodes) - len(ids)
		}
		n.inMinority = 2*sideSize <= len(c.nodes) // after an even split, neither side has a majority
	}
}

// Heal ends the network partition, if there is one.
func (c *Cluster) Heal() {
	c.network.Heal()
	for _, n := range c.nodes {
		n.inMinority = false
	}
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("pawltest: %v", err)
	}
}

// await polls condition until it returns nil. It fails the test after timeout, or as soon as a node has
// stopped on its own.
func (c *Cluster) await(condition func() error) {
	c.t.Helper()
	c.awaitFor(timeout, condition)
}

func (c *Cluster) awaitFor(limit time.Duration, condition func() error) {
	c.t.Helper()
	start := time.Now()
	for err := condition(); err != nil; err = condition() {
		for _, n := range c.nodes {
			c.must(n.checkRunning())
		}
		waited := time.Since(start)
		if waited > limit {
			c.t.Fatalf("pawltest: after %v: %v", limit, err)
		}
		// The pause grows with the wait, so that a short wait ends promptly and a long one uses little CPU.
		time.Sleep(min(waited/10+200*time.Microsecond, max(50*time.Millisecond, waited/50)))
	}
}
