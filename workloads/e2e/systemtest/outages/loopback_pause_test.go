//go:build outages

package outages

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

var rounds = flag.Int("rounds", 5, "pauses of each kind of node")

// Each round has a new cluster, because a node that was silent recently is given more time.
func TestPausedNode(t *testing.T) {
	gaps := map[string][]time.Duration{}
	for range *rounds {
		for offset, role := range []string{"active controller", "other node"} {
			t.Run(role, func(t *testing.T) {
				c := testcluster.New(t, *pawlBinary, nodes)
				startUnfenced(t, c)
				c.CreateTopic("probe", nodes)
				load := startLoad(t, c)
				load.awaitProgress(100)
				victim, topic := c.Nodes[(int(describeQuorum(t, c).LeaderID)-1+offset)%nodes], describeTopic(t, c, "probe")
				for i, gap := range pauseAndProbe(t, c, victim, topic) {
					kind := role + ", follower"
					if topic.Partitions[int32(i)].Leader == victim.ID {
						kind = role + ", leader"
					}
					gaps[kind] = append(gaps[kind], gap)
				}
				load.awaitProgress(5) // so that the paused leader is stale when it resumes
				victim.Resume()
				c.AwaitInSync()
				load.awaitProgress(50)
				load.check()
			})
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(gaps)) {
		slices.Sort(gaps[kind])
		t.Logf("write gap after SIGSTOP of %s: median %v of %v", kind, gaps[kind][len(gaps[kind])/2], gaps[kind])
	}
}

// pauseAndProbe returns the time until each partition acknowledges a write again. It tries
// every running node, so the result excludes a client's timeout on the paused one.
func pauseAndProbe(t *testing.T, c *testcluster.Cluster, victim *testcluster.Node, topic kadm.TopicDetail) (gaps [nodes]time.Duration) {
	var probes sync.WaitGroup
	victim.Pause()
	start := time.Now()
	for p := range int32(nodes) {
		ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
		defer cancel()
		succeed := sync.OnceFunc(func() { gaps[p] = elapsed(start); cancel() })
		for _, n := range c.Nodes {
			if n == victim {
				continue
			}
			broker := connect(c, n)
			probes.Go(func() {
				for retry := time.Tick(25 * time.Millisecond); ctx.Err() == nil; <-retry {
					if produce(ctx, broker, topic, p, 1) == nil {
						succeed()
					}
				}
			})
		}
	}
	if probes.Wait(); slices.Contains(gaps[:], 0) {
		t.Fatalf("a partition accepts no writes: gaps %v", gaps)
	}
	return gaps
}

// connect returns a new connection to one node.
func connect(c *testcluster.Cluster, n *testcluster.Node) *kgo.Broker {
	return c.Client(kgo.SeedBrokers(n.Addr), kgo.ProduceRequestTimeout(2*testcluster.Timeout)).SeedBrokers()[0]
}

// produce writes one record with acks=all.
func produce(ctx context.Context, to *kgo.Broker, topic kadm.TopicDetail, partition int32, valueBytes int) error {
	batch := record.NewBuilder().Append(record.Timestamp(time.Now().UnixMilli()), nil, make([]byte, valueBytes)).Build(record.Options{})
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(2*testcluster.Timeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: topic.Topic, TopicID: topic.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}},
	}}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func describeTopic(t *testing.T, c *testcluster.Cluster, name string) kadm.TopicDetail {
	topics, err := kadm.NewClient(c.Client()).ListTopics(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	return topics[name]
}

func describeQuorum(t *testing.T, c *testcluster.Cluster) (q kmsg.DescribeQuorumResponseTopicPartition) {
	req, broker := kmsg.NewPtrDescribeQuorumRequest(), connect(c, c.Nodes[0])
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	testcluster.Await(t, func() error {
		resp, err := req.RequestWith(t.Context(), broker)
		if err != nil || resp.ErrorCode != 0 {
			return fmt.Errorf("describe quorum: %+v, %v", resp, err)
		}
		q = resp.Topics[0].Partitions[0]
		return kerr.ErrorForCode(q.ErrorCode)
	})
	return q
}
