package maelstrom

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/broker/wire"
)

// cluster is the membership from Maelstrom's init message. All nodes get the same list.
type cluster struct {
	self             member
	nodes            []member      // sorted by id
	latencyAllowance time.Duration // added to timeouts to allow for network delay: allowancePerLatency times Config.Latency
	commit           string        // Config.Commit
}

// member is one node, with its Maelstrom name and its broker id.
type member struct {
	name string
	id   metadata.NodeID
}

// Brokers advertise a node's name as their host. The ports are placeholders.
const (
	clientPort = 9092
	peerPort   = 9093
)

// Timeouts under which a failover completes within the 5 seconds that Maelstrom's clients
// wait.
const (
	// brokerTimeout is both broker.session.timeout.ms and replica.lag.time.max.ms.
	brokerTimeout = 1500 * time.Millisecond
	// heartbeatInterval is twice the default, because each heartbeat costs a round of Raft messages.
	heartbeatInterval = 200 * time.Millisecond
	// maxFetchBackoff is replica.fetch.backoff.ms. After a partition heals, writes to new topics wait for it.
	maxFetchBackoff = 200 * time.Millisecond
	// electionTicks is the Raft election timeout, in ticks of 100 ms.
	electionTicks = 6
	// shutdownTimeout limits the controlled shutdown that begins when the node's input
	// ends, which is how tests stop it.
	shutdownTimeout = time.Second
	// allowancePerLatency is the ratio of cluster.latencyAllowance to the network's mean latency. Only one in
	// 150,000 exponentially distributed delays is longer than that. server.init computes the allowance.
	allowancePerLatency = 12
)

// newCluster parses the node names of init, each "n" and a number.
func newCluster(self string, names []string) (cluster, error) {
	var c cluster
	for _, name := range names {
		id, err := strconv.ParseInt(strings.TrimLeft(name, "n"), 10, 32)
		if err != nil || id < 0 {
			return cluster{}, fmt.Errorf("node name %q: want n and a number", name)
		}
		m := member{name, metadata.NodeID(id)}
		if slices.ContainsFunc(c.nodes, func(o member) bool { return o.id == m.id }) {
			return cluster{}, fmt.Errorf("two nodes have the number %d", id)
		}
		c.nodes = append(c.nodes, m)
		if name == self {
			c.self = m
		}
	}
	if c.self.name == "" {
		return cluster{}, fmt.Errorf("node %q is not among %q", self, names)
	}
	slices.SortFunc(c.nodes, func(a, b member) int { return cmp.Compare(a.id, b.id) })
	return c, nil
}

func (c cluster) singleNode() bool { return len(c.nodes) == 1 }

// others returns all nodes but this one.
func (c cluster) others() []member {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(m member) bool { return m == c.self })
}

// id returns the cluster id for a new data directory. It is derived from the node names, so
// all nodes agree on it without communicating. For a single node it is empty, which means a
// random id.
func (c cluster) id() string {
	if c.singleNode() {
		return ""
	}
	var names []string
	for _, m := range c.nodes {
		names = append(names, m.name)
	}
	return host.DeriveClusterID("maelstrom " + strings.Join(names, ","))
}

// replicationFactor is the number of replicas of each partition. Up to five nodes, every node has one,
// so any majority can serve every key.
func (c cluster) replicationFactor() int { return min(5, len(c.nodes)) }

// voters returns the first one, three or five nodes. An even number would tolerate no more failures.
func (c cluster) voters() []member {
	n := c.replicationFactor()
	if n%2 == 0 {
		n--
	}
	return c.nodes[:n]
}

// brokerConfig returns the configuration of this node's broker, with short timeouts.
func (c cluster) brokerConfig(clusterID string) (broker.Config, error) {
	cfg := broker.DefaultConfig(c.self.id, clusterID)
	replicas := c.replicationFactor()
	timeout := brokerTimeout + c.latencyAllowance
	commit := "isr"
	if c.commit == "quorum" {
		commit = c.commit
	}
	var err error
	cfg.Broker, err = metadata.NewBrokerConfig([]metadata.Config{
		{Name: metadata.CommitConfig, Value: commit},
		{Name: "default.replication.factor", Value: strconv.Itoa(replicas)},
		{Name: "min.insync.replicas", Value: strconv.Itoa(min(2, replicas))},
		{Name: "offsets.topic.replication.factor", Value: strconv.Itoa(replicas)},
		{Name: "offsets.topic.num.partitions", Value: strconv.Itoa(len(c.nodes))}, // there is one group per node
		{Name: "broker.session.timeout.ms", Value: strconv.FormatInt(timeout.Milliseconds(), 10)},
		{Name: "replica.lag.time.max.ms", Value: strconv.FormatInt(timeout.Milliseconds(), 10)},
		{Name: "group.initial.rebalance.delay.ms", Value: "0"}, // each group has one member
	})
	// A single node has no peers, so it needs none of the addresses and timeouts below.
	if err != nil || c.singleNode() {
		return cfg, err
	}
	cfg.Partition.MaxLag = timeout
	// The election timeout is extended by half of the latency allowance, converted to ticks.
	cfg.Quorum.ElectionTicks = electionTicks + int(c.latencyAllowance/2/cfg.Quorum.Tick)
	cfg.Membership.HeartbeatEvery = heartbeatInterval
	cfg.Fetcher.MaxBackoff = maxFetchBackoff
	cfg.Membership.ShutdownTimeout = shutdownTimeout
	cfg.Host, cfg.Port = c.self.name, clientPort
	cfg.PeerHost, cfg.PeerPort = c.self.name, peerPort
	for _, v := range c.voters() {
		cfg.Controllers = append(cfg.Controllers, wire.Peer{ID: v.id, Host: v.name, Port: peerPort})
	}
	return cfg, cfg.Validate()
}
