package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/pawlbroker/pawl/broker/kclient"
)

// CreateTopic creates a topic with the default replication factor and waits until its
// partitions have leaders. Each config is key=value.
func (c *Cluster) CreateTopic(name string, partitions int32, configs ...string) error {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: -1}
	for _, config := range configs {
		key, value, ok := strings.Cut(config, "=")
		if !ok {
			return fmt.Errorf("topic config %q: want key=value", config)
		}
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	retried := false
	err := c.Await(timeout, func() error {
		resp, err := c.availableNodes()[0].request(req)
		if err != nil {
			return permanentError{err}
		}
		result := resp.(*kmsg.CreateTopicsResponse).Topics[0]
		err = kerr.ErrorForCode(result.ErrorCode)
		switch {
		case kerr.IsRetriable(err):
			retried = true
			return fmt.Errorf("create topic %s: %w", name, err)
		// An earlier attempt that failed with a retriable error may still have created the topic.
		case err == nil, retried && errors.Is(err, kerr.TopicAlreadyExists):
			return nil
		case result.ErrorMessage != nil:
			err = errors.New(*result.ErrorMessage)
		}
		return permanentError{fmt.Errorf("create topic %s: %w", name, err)}
	})
	if err == nil {
		_, err = c.Leader(name, 0) // all partitions are created in one metadata change
	}
	return err
}

// Leader returns the leader of a partition. After a fault it waits for the failover:
// the result is never down, paused or on the minority side of a partition.
func (c *Cluster) Leader(topic string, partition int32) (leader *Node, err error) {
	err = c.Await(timeout, func() error {
		leader = nil
		for _, n := range c.availableNodes() {
			reported, err := n.leaderOf(topic, partition)
			if err != nil {
				return err
			}
			// All available nodes must name the same leader, and it must be available itself.
			if !reported.available() || leader != nil && reported != leader {
				return fmt.Errorf("%s/%d has not failed over: node %d reports leader %d", topic, partition, n.ID, reported.ID)
			}
			leader = reported
		}
		return nil
	})
	return leader, err
}

// AwaitHealthy waits until every node serves clients and every replica is in sync.
func (c *Cluster) AwaitHealthy() error {
	for _, n := range c.Nodes {
		if !n.available() {
			return fmt.Errorf("node %d is down, paused or partitioned, so the cluster cannot become healthy", n.ID)
		}
	}
	return c.Await(timeout, func() (err error) {
		for _, n := range c.Nodes {
			err = errors.Join(err, n.checkHealthy())
		}
		return err
	})
}

func (c *Cluster) availableNodes() []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return !n.available() })
}

func (n *Node) checkHealthy() error {
	if err := n.checkReady(); err != nil {
		return err
	}
	metadata, err := n.metadata()
	if err != nil {
		return err
	}
	if len(metadata.Brokers) < len(n.cluster.Nodes) {
		return fmt.Errorf("node %d reports only %d brokers", n.ID, len(metadata.Brokers))
	}
	for _, t := range metadata.Topics {
		for _, p := range t.Partitions {
			if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
				return fmt.Errorf("%s/%d has leader %d, ISR %v and replicas %v", *t.Topic, p.Partition, p.Leader, p.ISR, p.Replicas)
			}
		}
	}
	return nil
}

// partition returns the state of a partition according to this node's metadata. One that does not exist has no leader.
func (n *Node) partition(topic string, partition int32) (kmsg.MetadataResponseTopicPartition, error) {
	missing := kmsg.MetadataResponseTopicPartition{Leader: -1}
	metadata, err := n.metadata()
	if err != nil {
		return missing, err
	}
	for _, t := range metadata.Topics {
		for _, p := range t.Partitions {
			if *t.Topic == topic && p.Partition == partition {
				return p, nil
			}
		}
	}
	return missing, nil
}

// leaderOf returns the leader of a partition according to this node's metadata.
func (n *Node) leaderOf(topic string, partition int32) (*Node, error) {
	p, err := n.partition(topic, partition)
	if p.Leader < 1 {
		return nil, cmp.Or(err, fmt.Errorf("%s/%d does not exist or has no leader", topic, partition))
	}
	return n.cluster.Nodes[p.Leader-1], nil
}

// CanFailOver reports whether a node leads a partition that has another in-sync replica.
func (n *Node) CanFailOver(topic string, partition int32) (bool, error) {
	p, err := n.partition(topic, partition)
	return int(p.Leader) == n.ID && len(p.ISR) > 1, err
}

// Topics returns the number of partitions of each topic, including the internal ones.
func (c *Cluster) Topics() (map[string]int32, error) {
	topics := map[string]int32{}
	return topics, c.Await(timeout, func() error {
		metadata, err := c.availableNodes()[0].metadata()
		if err != nil {
			return err
		}
		for _, t := range metadata.Topics {
			topics[*t.Topic] = int32(len(t.Partitions))
		}
		return nil
	})
}

func (n *Node) metadata() (*kmsg.MetadataResponse, error) {
	return kclient.Send[*kmsg.MetadataResponse](n.client(), kclient.AnyNode, kmsg.NewPtrMetadataRequest())
}

// client returns a client that sends every request to this node.
func (n *Node) client() *kclient.Client {
	return &kclient.Client{Runtime: kclient.Immediate{}, Transport: nodeTransport{n}}
}

type nodeTransport struct{ node *Node }

func (t nodeTransport) Request(_ int32, req kmsg.Request) (kmsg.Response, error) {
	return t.node.request(req)
}

// requestVersions limits Fetch and OffsetFetch to their last versions with topic names and a single group.
var requestVersions = sync.OnceValue(func() *kversion.Versions {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.Fetch), 12)
	versions.SetMaxKeyVersion(int16(kmsg.OffsetFetch), 7)
	return versions
})

// request uses a new connection, which no earlier fault can have broken.
func (n *Node) request(req kmsg.Request) (kmsg.Response, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.Dialer(n.cluster.platform.Dial), kgo.ClientID("pawltest"),
		kgo.DisableClientMetrics(), kgo.MaxVersions(requestVersions()))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(n.cluster.ctx, timeout)
	defer cancel()
	return client.SeedBrokers()[0].Request(ctx, req)
}
