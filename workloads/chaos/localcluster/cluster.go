// Package localcluster runs the brokers of pawltest and pawl chaos inside the calling process. Unless a method says
// otherwise, one goroutine at a time may use a cluster and its nodes.
package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// timeout turns a hang of the cluster into an error.
const timeout = time.Minute

// Cluster is a set of nodes, each both a broker and a voter of the metadata quorum.
type Cluster struct {
	Nodes []*Node // in the order of their ids

	ctx      context.Context // ends every wait
	platform Platform
	log      LogTail
}

// New returns a cluster whose nodes are down until Restart. It owns platform, even after an error.
func New(ctx context.Context, cfg Config, platform Platform) (*Cluster, error) {
	c := &Cluster{ctx: ctx, platform: platform}
	if err := c.addNodes(cfg); err != nil {
		platform.Close()
		return nil, err
	}
	return c, nil
}

func (c *Cluster) addNodes(cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	var voters []string
	for id := 1; id <= cfg.Nodes; id++ {
		addrs, err := c.platform.AddNode(id)
		if err != nil {
			return err
		}
		n := &Node{cluster: c, ID: id, Addr: addrs.Client}
		n.settings = append(cfg.allSettings(), fmt.Sprint("node.id=", id), "listeners=PLAINTEXT://"+addrs.Client)
		c.Nodes = append(c.Nodes, n)
		if cfg.Nodes == 1 {
			return nil // a single node has no peer listener
		}
		n.settings = append(n.settings, "pawl.peer.listen="+addrs.Peer)
		voters = append(voters, fmt.Sprintf("%d@%s", id, addrs.Voter))
	}
	for _, n := range c.Nodes {
		n.settings = append(n.settings, "controller.quorum.voters="+strings.Join(voters, ","))
	}
	return nil
}

// Close kills the nodes and closes the platform.
func (c *Cluster) Close() error {
	defer c.platform.Close()
	return c.Each((*Node).Kill)
}

// Each calls f for every node, and joins the errors.
func (c *Cluster) Each(f func(*Node) error) (err error) {
	for _, n := range c.Nodes {
		err = errors.Join(err, f(n))
	}
	return err
}

// Log returns the end of the nodes' log.
func (c *Cluster) Log() string { return c.log.String() }

// Addrs returns the client listeners. Any goroutine may call it.
func (c *Cluster) Addrs() (addrs []string) {
	for _, n := range c.Nodes {
		addrs = append(addrs, n.Addr)
	}
	return addrs
}

// NewestImage returns the newest metadata that a node has, even one that is down. Any goroutine may call it.
func (c *Cluster) NewestImage() metadata.Image {
	newest, _ := c.Nodes[0].Broker().Metadata()
	for _, n := range c.Nodes[1:] {
		if image, _ := n.Broker().Metadata(); image.Offset() > newest.Offset() {
			newest = image
		}
	}
	return newest
}

// Heal ends any partition, resumes or starts every node, and waits until all are healthy.
func (c *Cluster) Heal() error {
	c.Partition()
	for _, n := range c.Nodes {
		n.Resume()
		if n.IsDown() {
			if err := n.Start(); err != nil {
				return err
			}
		}
	}
	return c.AwaitHealthy()
}

// HasQuorum reports whether a majority of the nodes is free of injected faults.
func (c *Cluster) HasQuorum() bool { return 2*len(c.availableNodes()) > len(c.Nodes) }

// Restart kills the running nodes, ends any partition, starts all nodes and waits until they are healthy.
func (c *Cluster) Restart() error {
	if err := c.Each((*Node).Kill); err != nil {
		return err
	}
	return c.Heal()
}

// Partition separates the nodes with these ids from the others. Without ids, it ends the partition.
func (c *Cluster) Partition(ids ...int) {
	c.platform.Partition(ids...)
	for _, n := range c.Nodes {
		sideSize := len(ids)
		if !slices.Contains(ids, n.ID) {
			sideSize = len(c.Nodes) - len(ids)
		}
		n.inMinority = 2*sideSize <= len(c.Nodes) // after an even split, neither side has a majority
	}
}

// permanentError ends Await at once.
type permanentError struct{ error }

// Await polls condition until it returns nil. It fails after limit, if no node is available, or as soon as a node
// has stopped on its own.
func (c *Cluster) Await(limit time.Duration, condition func() error) error {
	if len(c.availableNodes()) == 0 {
		return errors.New("every node is down, paused or partitioned")
	}
	for start := time.Now(); ; {
		err := condition()
		if err == nil || errors.As(err, new(permanentError)) {
			return err
		}
		if err := cmp.Or(c.ctx.Err(), c.Each((*Node).checkRunning)); err != nil {
			return err
		}
		waited := time.Since(start)
		if waited > limit {
			return fmt.Errorf("after %v: %w", limit, err)
		}
		// The pause grows with the wait, so that a short wait ends promptly and a long one uses little CPU.
		time.Sleep(min(waited/10+200*time.Microsecond, max(50*time.Millisecond, waited/50)))
	}
}
