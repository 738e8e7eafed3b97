//go:build outages

package outages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// createOn creates a topic of one partition, which the first replica leads.
func createOn(t *testing.T, c *testcluster.Cluster, name string, replicas ...int32) kadm.TopicDetail {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
	}}
	if resp, err := req.RequestWith(t.Context(), c.Client()); err != nil || resp.Topics[0].ErrorCode != 0 {
		t.Fatalf("create %s: %+v, %v", name, resp, err)
	}
	c.AwaitInSync(name)
	return describeTopic(t, c, name)
}

// writeAndRead produces to an empty topic and consumes the record, through one node.
func writeAndRead(t *testing.T, c *testcluster.Cluster, n *testcluster.Node, topic kadm.TopicDetail) {
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
	defer cancel()
	broker, start := connect(c, n), time.Now()
	_, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, broker)
	if err = cmp.Or(err, produce(ctx, broker, topic, 0, 200_000)); err != nil {
		t.Fatal(err)
	}
	if got := c.Client(kgo.SeedBrokers(n.Addr), kgo.ConsumeTopics(topic.Topic)).PollFetches(ctx); got.NumRecords() != 1 {
		t.Fatalf("%d records from %s: %v", got.NumRecords(), topic.Topic, got.Err())
	}
	t.Logf("%s: metadata, produce and fetch in %v", topic.Topic, elapsed(start))
}

func TestReadsWithoutControllerQuorum(t *testing.T) {
	c := testcluster.New(t, *pawlBinary, 5)
	startUnfenced(t, c)
	topics := []kadm.TopicDetail{createOn(t, c, "one-replica", 1), createOn(t, c, "two-replicas", 1, 2)}
	logged := len(c.Nodes[0].Log())
	for _, n := range c.Nodes[2:] {
		n.Kill()
	}
	testcluster.Await(t, func() error {
		if !strings.Contains(c.Nodes[0].Log()[logged:], "fenced=false") {
			return errors.New("node 1 has not logged the loss of its lease")
		}
		return nil
	})
	for _, topic := range topics {
		writeAndRead(t, c, c.Nodes[0], topic)
	}
}

// The follower stays in the ISR, and the waiting produces exceed the request memory.
func TestStalledFollowerBlocksOnlyItsPartitions(t *testing.T) {
	const connections, each, valueBytes = 40, 5, 200_000
	c := testcluster.New(t, *pawlBinary, nodes, "pawl.memory.max=16777216", "socket.request.max.bytes=1048576",
		"broker.session.timeout.ms=3600000", "pawl.session.min.timeout.ms=3600000", "replica.lag.time.max.ms=3600000")
	startUnfenced(t, c)
	leader, follower := c.Nodes[0], c.Nodes[2]
	stalled, healthy := createOn(t, c, "stalled", 1, 3), createOn(t, c, "healthy", 1, 2)
	follower.Pause()
	results := make(chan error, connections*each)
	for range connections {
		broker := connect(c, leader)
		for range each {
			go func() { results <- produce(t.Context(), broker, stalled, 0, valueBytes) }()
		}
	}
	broker := connect(c, leader)
	testcluster.Await(t, func() error {
		resp, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(t.Context(), broker)
		if err != nil {
			return err
		}
		for _, topic := range resp.Dirs[0].Topics {
			if topic.Partitions[0].Size >= connections*each*valueBytes {
				return nil
			}
		}
		return cmp.Or(kerr.ErrorForCode(resp.ErrorCode), fmt.Errorf("the leader has not appended every produce: %+v", resp.Dirs))
	})
	if writeAndRead(t, c, leader, healthy); len(results) > 0 {
		t.Fatalf("a produce completed without the follower: %v", <-results)
	}
	follower.Resume()
	for range connections * each {
		if err := <-results; err != nil {
			t.Fatal(err)
		}
	}
}
