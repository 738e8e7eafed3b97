//go:build unix

package zones

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/cli"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// TestMain lets pawlsim incidents start the test binary as its worker.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "work" {
		os.Exit(cli.Main(os.Args[1:], os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

// probe uses a topic with a new client. The registry's requests go to the given address.
type probe func(ctx context.Context, client *kgo.Client, registry string) error

func TestPredictedStopsMatchKilledNodes(t *testing.T) {
	c := testcluster.New(t, testcluster.Build(t, "."), 3, "offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1",
		"transaction.state.log.replication.factor=2", "transaction.state.log.min.isr=2", "transaction.state.log.num.partitions=1")
	var registries []string
	for i, n := range c.Nodes {
		registries = append(registries, testcluster.FreeAddress(t))
		n.Settings = append(n.Settings, "pawl.registry.listen="+registries[i])
	}
	c.Start()
	c.CreateTopic("orders", 1, "min.insync.replicas=2")
	c.CreateTopic("strict", 1, "min.insync.replicas=3")
	c.MustRun("topic", "create", "sole", "--partitions", "1", "--replication-factor", "1")
	probes := map[string]probe{
		"orders": produceTo("orders"), "strict": produceTo("strict"), "sole": produceTo("sole"),
		metadata.ConsumerOffsets: commitOffset, metadata.TransactionState: initTransactions, metadata.Schemas: registerSchema,
	}
	try := func(topic, registry string, patience time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		options := []kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond), kgo.DisableIdempotentWrite()}
		if topic == metadata.TransactionState {
			options[1] = kgo.TransactionalID("probe")
		}
		client := c.Client(options...)
		defer client.Close()
		return probes[topic](ctx, client, registry)
	}
	awaitAllBut := func(stopped []string, registry string) {
		for topic := range probes {
			if !slices.Contains(stopped, topic) {
				t.Log("waiting for", topic)
				testcluster.Await(t, func() error { return try(topic, registry, 10*time.Second) })
				c.AwaitPartition(topic, 0, func(p kadm.PartitionDetail) bool { return stopped != nil || len(p.ISR) == len(p.Replicas) })
			}
		}
	}
	awaitAllBut(nil, registries[0])
	_, export, _ := strings.Cut(c.MustRun("cluster", "scenario"), "\n") // after the warning about racks
	predicted := predictStops(t, export, "--stops")
	if edited := predictStops(t, applyManualEdits(t, export), "kill/zone-east"); !slices.Contains(edited["zone-east"], metadata.ShareGroupState) {
		t.Errorf("after the manual's edits, the findings are %v", edited)
	}

	for i, n := range c.Nodes {
		stopped, registry := predicted[fmt.Sprint("node-", n.ID)], registries[(i+1)%len(registries)]
		t.Logf("killing node %d, which should stop %v", n.ID, stopped)
		n.Kill()
		awaitAllBut(stopped, registry) // so the failover is complete
		var attempts sync.WaitGroup
		for _, topic := range stopped {
			attempts.Go(func() {
				if try(topic, registry, 2*time.Second) == nil {
					t.Errorf("%s works without node %d, unlike predicted", topic, n.ID)
				}
			})
		}
		attempts.Wait()
		n.Start()
		awaitAllBut(nil, registry)
	}
}

// applyManualEdits applies each hunk of the manual's diff.
func applyManualEdits(t *testing.T, export string) string {
	page, err := os.ReadFile("../../../../docs/simulation/incidents.md")
	if err != nil {
		t.Fatal(err)
	}
	_, diff, _ := strings.Cut(string(page), "```diff\n")
	diff, _, _ = strings.Cut(diff, "```")
	for hunk := range strings.SplitSeq(diff, " ...\n") {
		var before, after string
		for line := range strings.Lines(hunk) {
			if line[0] != '+' {
				before += line[1:]
			}
			if line[0] != '-' {
				after += line[1:]
			}
		}
		if !strings.Contains(export, before) {
			t.Fatalf("no %q in:\n%s", before, export)
		}
		export = strings.Replace(export, before, after, 1)
	}
	return export
}

// predictStops returns the topics that each victim stops.
func predictStops(t *testing.T, export, argument string) map[string][]string {
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	if err := os.WriteFile(file, []byte(export), 0o644); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	var report struct {
		Findings []struct{ Topics, Victims []string }
	}
	status := cli.Main([]string{"incidents", "--scenario", file, argument, "--json"}, &out, &out)
	if err := json.Unmarshal(out.Bytes(), &report); status != 0 || err != nil {
		t.Fatalf("exit status %d, %v: %s\n%s", status, err, &out, export)
	}
	stops := map[string][]string{}
	for _, f := range report.Findings {
		for _, victim := range f.Victims {
			stops[victim] = append(stops[victim], f.Topics...)
		}
	}
	return stops
}

func produceTo(topic string) probe {
	return func(ctx context.Context, client *kgo.Client, _ string) error {
		return client.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr()
	}
}

func commitOffset(ctx context.Context, client *kgo.Client, _ string) error {
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 0, -1)
	return kadm.NewClient(client).CommitAllOffsets(ctx, "probe", offsets)
}

func initTransactions(ctx context.Context, client *kgo.Client, _ string) error {
	_, _, err := client.ProducerID(ctx)
	return err
}

func registerSchema(ctx context.Context, _ *kgo.Client, registry string) error {
	url := fmt.Sprintf("http://%s/subjects/s%d/versions", registry, time.Now().UnixNano())
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(`{"schema": "\"string\""}`))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("registering a schema: %s", resp.Status)
	}
	return nil
}
