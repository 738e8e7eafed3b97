//go:build scale && linux

package scale

import (
	"cmp"
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/internal/sys/procstat"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

var (
	growthCount = flag.Int("size", 1000, "partitions or groups of the smaller cluster in TestTenfold")
	idlePeriod  = flag.Duration("idle", 5*time.Second, "how long TestTenfold measures an idle cluster")
)

// A population fills a cluster with n of something. Its probe returns nil if all of them are served.
type population func(t *testing.T, c *testcluster.Cluster, n int) (probe func(*kgo.Client) error)

// A cost is one row of the table. CPU time and memory are sums over the nodes.
type cost struct {
	name  string
	value float64
	noise float64 // a smaller value counts as this one; 0 for elapsed time, which is only reported
}

// TestTenfold compares three nodes that have some partitions or groups with three that have ten times as many.
func TestTenfold(t *testing.T) {
	binary := testcluster.Build(t, ".")
	t.Run("partitions", func(t *testing.T) { compareTenfold(t, binary, writePartitions) })
	t.Run("groups", func(t *testing.T) { compareTenfold(t, binary, joinGroups) })
}

func compareTenfold(t *testing.T, binary string, populate population) {
	const maxRatio = 20 // twice linear, since a large cluster also misses the CPU's caches more often
	small, large := measureCosts(t, binary, populate, *growthCount), measureCosts(t, binary, populate, 10**growthCount)
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "\t%d\t%d\tratio\n", *growthCount, 10**growthCount)
	for i, s := range small {
		fmt.Fprintf(w, "%s\t%.2f\t%.2f\t%.1f\n", s.name, s.value, large[i].value, large[i].value/s.value)
		if s.noise > 0 && large[i].value > maxRatio*max(s.value, s.noise) {
			t.Errorf("%s: grows more than %d times", s.name, maxRatio)
		}
	}
	w.Flush()
	t.Log("\n" + table.String())
}

func measureCosts(t *testing.T, binary string, populate population, n int) (costs []cost) {
	// Members stay in their groups without heartbeats.
	c := testcluster.New(t, binary, 3, "group.consumer.session.timeout.ms=1800000", "group.consumer.max.session.timeout.ms=1800000")
	cpuSeconds := func() float64 { return sumOverNodes(t, c, procstat.CPU).Seconds() }
	phase := func(name string, run func()) {
		begun, before := time.Now(), cpuSeconds()
		run()
		costs = append(costs, cost{name + ", s", time.Since(begun).Seconds(), 0}, cost{name + ", CPU s", cpuSeconds() - before, 0.1})
	}
	killAll := func() {
		for _, node := range c.Nodes {
			node.Kill()
		}
	}
	var probe func(*kgo.Client) error
	awaitServed := func() {
		testcluster.Await(t, func() error {
			client := c.Client(kgo.RequestRetries(0)) // a new one has no stale metadata
			defer client.Close()
			return probe(client)
		})
	}

	c.Start()
	phase("create", func() { probe = populate(t, c, n) })
	c.AwaitInSync()
	before := cpuSeconds()
	time.Sleep(*idlePeriod)
	resident := sumOverNodes(t, c, func(pid int) (int64, error) { return procstat.MemoryBytes(pid, "VmRSS") })
	costs = append(costs, cost{"idle, % of a core", 100 * (cpuSeconds() - before) / idlePeriod.Seconds(), 1}, cost{"memory, MiB", float64(resident >> 20), 1})

	controller := activeController(t, c)
	controller.Kill()
	phase("failover", awaitServed)
	phase("rejoin", func() {
		controller.Start()
		c.AwaitInSync()
	})
	killAll()
	phase("start of all", func() {
		c.Start()
		awaitServed()
	})
	killAll()
	return costs
}

func sumOverNodes[T ~int64](t *testing.T, c *testcluster.Cluster, read func(pid int) (T, error)) (sum T) {
	for _, n := range c.Nodes {
		if pid := n.PID(); pid != 0 {
			value, err := read(pid)
			if err != nil {
				t.Fatal(err)
			}
			sum += value
		}
	}
	return sum
}

func activeController(t *testing.T, c *testcluster.Cluster) *testcluster.Node {
	client := c.Client()
	defer client.Close()
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	resp, err := req.RequestWith(t.Context(), client)
	if err != nil || resp.ErrorCode != 0 || resp.Topics[0].Partitions[0].LeaderID < 1 {
		t.Fatalf("describe the quorum: %v, %+v", err, resp)
	}
	return c.Nodes[resp.Topics[0].Partitions[0].LeaderID-1]
}

// writePartitions gives each partition a record, and so a file.
func writePartitions(t *testing.T, c *testcluster.Cluster, n int) func(*kgo.Client) error {
	const maxPerTopic = 5000 // the controller limits the size of a request
	producer := c.Client()
	defer producer.Close()
	var records []*kgo.Record
	for i := range n {
		r := &kgo.Record{Topic: fmt.Sprint("data-", i/maxPerTopic), Partition: int32(i % maxPerTopic)}
		if r.Partition == 0 {
			c.MustRun("topic", "create", r.Topic, "--partitions", fmt.Sprint(min(n-i, maxPerTopic)))
		}
		records = append(records, r)
	}
	c.AwaitInSync()
	if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return func(client *kgo.Client) error {
		ends, err := kadm.NewClient(client).ListEndOffsets(t.Context())
		for _, r := range records {
			if end := ends[r.Topic][r.Partition]; err == nil && end.Offset != 1 {
				err = fmt.Errorf("%s/%d: %+v, want end offset 1", r.Topic, r.Partition, end)
			}
		}
		return err
	}
}

// joinGroups gives each group a committed offset and a member. Half of them use the classic protocol.
func joinGroups(t *testing.T, c *testcluster.Cluster, n int) func(*kgo.Client) error {
	const clients = 16
	c.CreateTopic("data", 3)
	c.MustRun("topic", "create", "__consumer_offsets")
	c.AwaitInSync("__consumer_offsets")
	var offsets kadm.Offsets
	offsets.AddOffset("data", 0, 1, -1)
	groups := make([]string, n)
	var workers sync.WaitGroup
	for first := range clients {
		client, join := c.Client(), joinClassic
		if first%2 == 0 {
			join = joinConsumer
		}
		workers.Go(func() {
			defer client.Close()
			for i := first; i < n && !t.Failed(); i += clients {
				groups[i] = fmt.Sprint("group-", i)
				if err := cmp.Or(kadm.NewClient(client).CommitAllOffsets(t.Context(), groups[i], offsets), join(t, client, groups[i])); err != nil {
					t.Errorf("%s: %v", groups[i], err)
				}
			}
		})
	}
	if workers.Wait(); t.Failed() {
		t.FailNow()
	}
	return func(client *kgo.Client) error {
		fetched := kadm.NewClient(client).FetchManyOffsets(t.Context(), groups...)
		for _, group := range groups {
			if f := fetched[group]; f.Err != nil || f.Fetched["data"][0].At != 1 {
				return fmt.Errorf("%s: %+v, want offset 1", group, f)
			}
		}
		return nil
	}
}

func joinConsumer(t *testing.T, client *kgo.Client, group string) error {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.RebalanceTimeoutMillis = group, "member", 60_000
	req.SubscribedTopicNames, req.Topics = []string{"data"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	resp, err := req.RequestWith(t.Context(), client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func joinClassic(t *testing.T, client *kgo.Client, group string) error {
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.InstanceID, join.ProtocolType = group, new("member"), "consumer"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 1_800_000, 60_000
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"data"}}
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
	joined, err := join.RequestWith(t.Context(), client)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group, req.InstanceID, req.MemberID, req.Generation = group, join.InstanceID, joined.MemberID, joined.Generation
	req.ProtocolType, req.Protocol = joined.ProtocolType, joined.Protocol
	synced, err := req.RequestWith(t.Context(), client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(cmp.Or(joined.ErrorCode, synced.ErrorCode))
}
