package disaster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// Each node in turn loses its disk. The nodes have no setting but the voters.
func TestClusterWithoutSettingsSurvivesTheLossOfAnyDisk(t *testing.T) {
	t.Parallel()
	const topic, partitions, perRound = "orders", 3, 100
	c := newCluster(t, 3)
	for _, n := range c.Nodes {
		n.Settings = slices.DeleteFunc(n.Settings, func(s string) bool { return !strings.HasPrefix(s, "controller.quorum.voters=") })
	}
	c.Start()
	c.MustRun("topic", "create", topic, "--partitions", fmt.Sprint(partitions))
	var acknowledged []string
	committed := map[string]int64{}
	expectAll := func() {
		t.Helper()
		got := testcluster.Values(c.Read(topic)...)
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(acknowledged))) {
			t.Fatalf("%d records are left of the %d that were acknowledged", len(got), len(acknowledged))
		}
		admin := kadm.NewClient(c.Client())
		defer admin.Close()
		for group, want := range committed {
			testcluster.Await(t, func() error {
				offsets, err := admin.FetchOffsets(t.Context(), group)
				if got, _ := offsets.Lookup(topic, 0); err == nil && got.At != want {
					t.Fatalf("group %s has the offset %d, want %d", group, got.At, want)
				}
				return err
			})
		}
	}

	for round, n := range c.Nodes {
		client := c.Client(kgo.RecordDeliveryTimeout(testcluster.Timeout))
		var records []*kgo.Record
		for i := range partitions * perRound {
			value := fmt.Sprintf("%d-%d", round, i)
			records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: []byte(value)})
			acknowledged = append(acknowledged, value)
		}
		must(t, client.ProduceSync(t.Context(), records...).FirstErr())
		for i := range 10 { // enough for every node to coordinate some
			group, offsets := fmt.Sprint("group-", i), kadm.Offsets{}
			committed[group] = int64(round*perRound + i + 1)
			offsets.AddOffset(topic, 0, committed[group], -1)
			testcluster.Await(t, func() error { return kadm.NewClient(client).CommitAllOffsets(t.Context(), group, offsets) })
		}
		client.Close()

		destroy(t, n)
		n.Start()
		awaitVoters(t, c, 1, 2, 3)
		awaitHealthy(t, c)
		c.AwaitInSync()
		expectAll()
	}
	for _, name := range []string{topic, "__consumer_offsets"} {
		if out := c.MustRun("topic", "config", name); !slices.ContainsFunc(slices.Collect(strings.Lines(out)), func(line string) bool {
			return strings.HasPrefix(strings.Join(strings.Fields(line), " "), "min.insync.replicas 2 ")
		}) {
			t.Errorf("%s does not have a minimum ISR of 2:\n%s", name, out)
		}
	}
}
