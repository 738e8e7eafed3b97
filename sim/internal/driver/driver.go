// Package driver sends requests, waits and retries for the code that directs a simulation: setup, final checks, scenarios,
// scripts, drills, measured runs and migrations. The clients under load use package sequential instead.
//
// A Client sends a request once, and Retry repeats a step. Both block on a Runtime, and fail only by returning an error.
// The caller decides which check that violates, or passes it to Cluster.RequireLive.
package driver

import (
	"cmp"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// AnyNode is the destination of a request that any broker can handle.
const AnyNode kclient.Node = kclient.AnyNode

// Client is a blocking client.
type Client struct {
	Runtime Runtime
	Conns   *kafka.Cluster
}

// New returns a client that advances a cluster's simulation while it waits.
func New(c *cluster.Cluster, conns *kafka.Cluster) Client { return Client{Stepping(c), conns} }

// Connect returns new connections from a host to every node. Their number selects their name and random streams.
func Connect(c *cluster.Cluster, number int, from simnet.Host, timeout time.Duration) *kafka.Cluster {
	var nodes []simnet.Host
	for _, m := range c.Machines {
		nodes = append(nodes, m.Host())
	}
	violate := func(what string) { c.Check.Violate("protocol conformance", "%s", what) }
	return kafka.NewCluster(c.Kernel, c.Net, number, from, nodes, timeout, violate)
}

// Start sends a request to a node, a partition's leader or a group's coordinator, and returns a function that waits for
// the response. That does not examine error codes. A request to a node keeps the topic ids that it has.
func (c Client) Start(to kclient.Destination, req kmsg.Request) (wait func() (kmsg.Response, error)) {
	var resp kmsg.Response
	err, done, wake := kafka.ErrNoResponse, false, func() {}
	if c.Runtime.Err() == nil {
		c.route(to, req, func(r kmsg.Response, e error) {
			resp, err, done = r, e, true
			wake()
		})
	}
	return func() (kmsg.Response, error) {
		if !done {
			c.Runtime.Await(func(w func()) { wake = w })
		}
		if err := cmp.Or(c.Runtime.Err(), err); err != nil {
			return nil, fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), err)
		}
		return resp, nil
	}
}

func (c Client) route(to kclient.Destination, req kmsg.Request, callback kafka.Callback) {
	switch to := to.(type) {
	case kclient.TopicPartition:
		c.Conns.SendToLeader(history.Partition{Topic: to.Topic, Index: to.Partition}, nil, req, callback)
	case kclient.CoordinatorKey:
		c.Conns.SendToCoordinator(to.Name, req, callback)
	case kclient.Node:
		switch to {
		case kclient.NoLeader:
			callback(nil, kerr.LeaderNotAvailable)
		case AnyNode:
			c.Conns.Send(req, callback)
		default:
			c.Conns.SendWithTopicIDs(int(to)-1, req, callback)
		}
	}
}

// Request waits for the response of a node, and does not examine error codes. It implements kclient.Transport.
func (c Client) Request(node int32, req kmsg.Request) (kmsg.Response, error) {
	return c.Start(kclient.Node(node), req)()
}

// Send makes one attempt at a request. An error code counts as an error, and drops the cached leader or coordinator.
func (c Client) Send(to kclient.Destination, req kmsg.Request) (kmsg.Response, error) {
	resp, err := c.Start(to, req)()
	if err != nil {
		return nil, err
	}
	code := kafka.ErrorCode(resp)
	if code == 0 {
		return resp, nil
	}
	c.Conns.Forget(to)
	return nil, fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), kerr.ErrorForCode(code))
}
