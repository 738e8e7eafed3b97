package traffic

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// Group is a consumer group of two members that reads and commits until the test ends.
type Group struct {
	t       testing.TB
	cluster *testcluster.Cluster
	name    string
	topics  map[string]Topic
	admin   *kadm.Client
	failure firstError

	mu       sync.Mutex
	consumed map[string][]big.Int // bit sets of offsets, by topic and partition
}

// StartGroups starts one group with the classic protocol and one with KIP-848.
func StartGroups(t testing.TB, c *testcluster.Cluster, topics ...Topic) []*Group {
	return []*Group{startGroup(t, c, "classic", topics), startGroup(t, c, "consumer", topics, kgo.ServerSideBalancer())}
}

func startGroup(t testing.TB, c *testcluster.Cluster, name string, topics []Topic, opts ...kgo.Opt) *Group {
	g := &Group{
		t:        t,
		cluster:  c,
		name:     name,
		topics:   map[string]Topic{},
		admin:    kadm.NewClient(c.Client()),
		consumed: map[string][]big.Int{},
	}
	var names []string
	for _, topic := range topics {
		g.topics[topic.Name] = topic
		g.consumed[topic.Name] = make([]big.Int, topic.Partitions)
		names = append(names, topic.Name)
	}
	opts = append(opts, kgo.ConsumerGroup(name), kgo.ConsumeTopics(names...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.AutoCommitInterval(time.Second), kgo.HeartbeatInterval(time.Second), kgo.FetchMaxWait(500*time.Millisecond))
	for range 2 {
		go g.consume(c.Client(opts...))
	}
	return g
}

func (g *Group) consume(client *kgo.Client) {
	ctx := g.t.Context()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) {
			// Other errors accompany restarts. If they persist, AwaitConsumed fails.
			if _, lost := errors.AsType[*kgo.ErrDataLoss](err); lost {
				g.failure.set(fmt.Errorf("group %s: %w", g.name, err))
			}
		})
		g.mu.Lock()
		for r := range fetches.RecordsAll() {
			if err := g.topics[r.Topic].checkRecord(r); err != nil {
				g.failure.set(fmt.Errorf("group %s: %s/%d: %w", g.name, r.Topic, r.Partition, err))
			}
			offsets := &g.consumed[r.Topic][r.Partition]
			offsets.SetBit(offsets, int(r.Offset), 1)
		}
		g.mu.Unlock()
	}
}

// AwaitConsumed waits until the group has consumed and committed every record of
// the topic. It reads the topic again on each attempt, since records may expire
// before the group reaches them.
func (g *Group) AwaitConsumed(topic string) {
	g.t.Helper()
	testcluster.Await(g.t, func() error {
		g.failure.failIfSet(g.t)
		logs := g.cluster.Read(topic)
		committed, err := g.admin.FetchOffsets(g.t.Context(), g.name)
		if err = cmp.Or(err, committed.Error()); err != nil {
			return err
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		for _, log := range logs {
			for _, r := range log.Records {
				consumed := g.consumed[topic][r.Partition].Bit(int(r.Offset)) == 1
				committedOffset := committed[topic][r.Partition].At
				if !consumed || committedOffset <= r.Offset {
					return fmt.Errorf("group %s, %s/%d, offset %d: consumed %t, committed offset %d", g.name, topic, r.Partition, r.Offset, consumed, committedOffset)
				}
			}
		}
		return nil
	})
}
