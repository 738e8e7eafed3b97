//go:build monitoring

package browser

import (
	"context"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// markup is also in the test scripts.
const markup = `<img src=x onerror="alert(1)"></td>&amp;/..?#%`

// createSamples creates the fixed data that the scripts expect.
func createSamples(t *testing.T, c *testcluster.Cluster) {
	client := c.Client()
	var tenants []string
	for i := range 55 {
		tenants = append(tenants, fmt.Sprintf("tenant-%02d.audit", i))
	}
	_, err := kadm.NewClient(client).CreateTopics(t.Context(), 1, 3, nil, tenants...)
	check(t, err)
	c.CreateTopic("samples", 1, "retention.ms=-1")
	records := []*kgo.Record{
		{Key: []byte(markup), Value: []byte(markup), Headers: []kgo.RecordHeader{{Key: markup, Value: []byte(markup)}}},
		{Key: []byte("json"), Value: []byte(`{"id":9007199254740993,"tags":[],"note":"a\",{b"}`)},
		{Key: []byte("bytes"), Value: []byte{0, 1, 0xfe, 'h', 'i'}},
		{Key: []byte("large"), Value: []byte(strings.Repeat("0123456789", 50_000) + "THE END")},
		{Key: []byte("tombstone")},
	}
	for i := len(records); i < 120; i++ {
		records = append(records, &kgo.Record{Value: fmt.Appendf(nil, "record %d", i)})
	}
	for i, r := range records {
		r.Topic, r.Timestamp = "samples", time.Date(2024, 1, 1, 0, i, 0, 0, time.UTC)
	}
	check(t, client.ProduceSync(t.Context(), records...).FirstErr())

	consumer := c.Client(kgo.ClientID(markup), kgo.ConsumerGroup(markup), kgo.ConsumeTopics("samples"), kgo.DisableAutoCommit())
	check(t, consumer.CommitRecords(t.Context(), consumer.PollRecords(t.Context(), 1).Records()...))

	c.MustRun("group", "seek", "reports", "--topic", "samples", "--to", "20")
	c.MustRun("group", "seek", "workers", "--share", "--topic", "samples", "--to", "100")
	worker := c.Client(kgo.ClientID("worker-1"), kgo.ShareGroup("workers"), kgo.ConsumeTopics("samples"))
	check(t, worker.PollFetches(t.Context()).Err())

	joinStreamsGroup(t, c)

	c.CreateTopic("payments", 3)
	producer := c.Client(kgo.TransactionalID(markup), kgo.TransactionTimeout(15*time.Minute))
	check(t, producer.BeginTransaction())
	check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "payments", Value: []byte("uncommitted")}).FirstErr())
}

// joinStreamsGroup adds a member that sends no further heartbeats, so the session timeout must outlast the test.
func joinStreamsGroup(t *testing.T, c *testcluster.Cluster) {
	client := c.Client(kgo.ClientID("word-count-thread"))
	join := kmsg.StreamsGroupHeartbeatRequest{
		Group: "word-count", MemberID: "member-1", ProcessID: new("process"), RebalanceTimeoutMillis: 60_000,
		ActiveTasks: []kmsg.TaskIDs{}, StandbyTasks: []kmsg.TaskIDs{}, WarmupTasks: []kmsg.TaskIDs{},
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"samples"}},
		}},
	}
	testcluster.Await(t, func() error {
		coordinator := kadm.NewClient(client).FindGroupCoordinators(t.Context(), join.Group)[join.Group]
		if coordinator.Err != nil {
			return coordinator.Err
		}
		resp, err := join.RequestWith(t.Context(), client.Broker(int(coordinator.NodeID)))
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// startTraffic produces orders at a varying rate, with a group of each protocol reading them.
func startTraffic(t *testing.T, c *testcluster.Cluster) (stop func()) {
	const partitions = 6
	c.CreateTopic("orders", partitions, "retention.ms=86400000")
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	consume := func(group string, index int, opts ...kgo.Opt) {
		consumer := c.Client(append(opts, kgo.ConsumerGroup(group), kgo.ClientID(fmt.Sprint(group, "-", index)), kgo.ConsumeTopics("orders"))...)
		wg.Go(func() {
			defer consumer.Close()
			for ctx.Err() == nil {
				consumer.PollFetches(ctx)
			}
		})
	}
	consume("billing", 1)
	consume("billing", 2)
	consume("shipping", 1, kgo.ServerSideBalancer())

	producer := c.Client()
	wg.Go(func() {
		for tick, id := 0.0, 0; ctx.Err() == nil; tick++ {
			for p := range int32(partitions) {
				phase := float64(p % 3)
				for range int(60 + 25*phase + 30*math.Sin(tick/60+phase)) {
					id++
					producer.Produce(ctx, order(id, p), nil)
				}
			}
			time.Sleep(250 * time.Millisecond)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

func order(id int, partition int32) *kgo.Record {
	return &kgo.Record{Topic: "orders", Partition: partition, Key: fmt.Appendf(nil, "customer-%d", id*7919%10_000),
		Value:   fmt.Appendf(nil, `{"order":%d,"status":"paid","total":%d.90,"currency":"EUR","items":[{"sku":"A-%d","gift":false}]}`, id, id*31%400, id%977),
		Headers: []kgo.RecordHeader{{Key: "source", Value: []byte("checkout")}}}
}
