package upgrade

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// featureCluster has the data of feature levels 8 to 12: two directories on each of three nodes, share and
// streams groups, schemas, a tiered topic and two backups.
type featureCluster struct {
	*cluster
	root     string // has the data directories, the object store and the backups
	registry string
}

// schemas has the first version of the subjects NAME-value. Each topic NAME has one encoded record.
var schemas = map[string]string{
	"avro":     `{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}]}`,
	"protobuf": `syntax = "proto3"; message Order { int32 id = 1; }`,
	"json":     `{"type":"object","properties":{"id":{"type":"integer"}}}`,
}

const order = `{"id":7}` + "\n"

func newFeatureCluster(t *testing.T, binary, root string, address func() string) *featureCluster {
	for _, dir := range []string{"store", "backups"} {
		must(t, os.MkdirAll(filepath.Join(root, dir), 0o755))
	}
	settings := append([]string{
		"remote.log.storage.system.enable=true", "pawl.remote.url=file://" + filepath.Join(root, "store"),
		"remote.log.manager.task.interval.ms=100", "pawl.remote.manifest.objects=2", "log.retention.ms=-1",
		"group.streams.max.session.timeout.ms=1800000", "group.streams.session.timeout.ms=1800000",
		"group.streams.initial.rebalance.delay.ms=0", "share.coordinator.state.topic.num.partitions=1",
	}, fixtureSettings...)
	c := &featureCluster{newCluster(t, binary, 3, withoutLogins, address, settings...), root, testcluster.FreeAddress(t)}
	for _, n := range c.Nodes {
		n.Dir = filepath.Join(root, fmt.Sprint("node", n.ID))
		n.MoreDirs = []string{n.Dir + "b"}
	}
	c.Nodes[0].Settings = append(c.Nodes[0].Settings, "pawl.registry.listen="+c.registry)
	return c
}

func (c *featureCluster) backups() string { return "file://" + filepath.Join(c.root, "backups") }

func (c *featureCluster) withRegistry(args ...string) []string {
	return append(args, "--registry", "http://"+c.registry)
}

func (c *featureCluster) file(text string) string {
	path := filepath.Join(c.t.TempDir(), "input")
	must(c.t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

func TestReleasedFeatures(t *testing.T) {
	archives, err := filepath.Glob("testdata/features/*.zip")
	if len(archives) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	binary := testcluster.Build(t, ".")
	for _, archive := range archives {
		name := strings.TrimSuffix(filepath.Base(archive), ".zip")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newFeatureCluster(t, binary, unzip(t, archive), fixtureAddresses(t, name))
			for _, n := range c.Nodes {
				c.MustRun("check", "--data-dir", n.DataDirs())
			}
			c.prepareArchive(name)
			c.Start()
			c.AwaitInSync()
			c.checkRecords()
			c.upgrade()
			c.killAll()
			c.Start()
			c.AwaitInSync()
			c.checkRecords()
			c.checkStreamsMember()

			c.MustRun("backup", "verify", "--from", c.backups())
			restored := newFeatureCluster(t, binary, t.TempDir(), func() string { return testcluster.FreeAddress(t) })
			restored.Start()
			restored.MustRun("backup", "restore", "--from", c.backups(), "--yes")
			restored.checkRecords()
			restored.AwaitOutput("pending\n", "consume", "jobs", "--share", "--group", "workers", "--count", "1")

			c.checkQueue()
			c.MustRun("backup", "create", "--to", c.backups(), "--keep", "1", "--yes")
			c.MustRun("backup", "verify", "--from", c.backups())
			c.StopAndCheck()
		})
	}
}

// checkRecords checks what both a fixture and its backup hold.
func (c *featureCluster) checkRecords() {
	t := c.t
	t.Helper()
	var tiered strings.Builder
	for i := range 2 * fixtureBatches {
		fmt.Fprintf(&tiered, "%d %400[1]d\n", i)
	}
	c.AwaitOutput(tiered.String(), "consume", "tiered", "--until-end", "--format", `%o %v\n`)
	for i, format := range slices.Sorted(maps.Keys(schemas)) {
		c.AwaitOutput(order, c.withRegistry("consume", format, "--decode", "--until-end")...)
		byID := c.MustRun(c.withRegistry("schema", "get", "--id", fmt.Sprint(i+1))...)
		c.AwaitOutput(byID, c.withRegistry("schema", "get", format+"-value")...)
	}
	c.AwaitOutput("FULL", c.withRegistry("schema", "compatibility", "avro-value")...)
	c.AwaitOutput("dlq.jobs", "group", "config", "workers")
	c.AwaitOutput("rejected\n", "consume", "dlq.jobs", "--until-end")
	testcluster.Await(t, func() error {
		offsets, err := kadm.NewClient(c.Client()).FetchOffsets(t.Context(), "app")
		if at := offsets["jobs"][0].At; err != nil || at != 2 {
			return fmt.Errorf("the streams group is at offset %d, want 2: %v", at, err)
		}
		return nil
	})
}

// checkQueue checks that the one unfinished job is delivered, and neither those before nor the one after it.
func (c *featureCluster) checkQueue() {
	c.MustRun("produce", "jobs", "--file", c.file("new\n"))
	if got := c.MustRun("consume", "jobs", "--share", "--group", "workers", "--count", "2", "--timeout", "1m"); got != "pending\nnew\n" {
		c.t.Errorf("the queue delivers %q", got)
	}
}

func (c *featureCluster) checkStreamsMember() {
	client := c.Client()
	testcluster.Await(c.t, func() error {
		resp, err := (&kmsg.StreamsGroupDescribeRequest{Groups: []string{"app"}}).RequestWith(c.t.Context(), client.Broker(int(c.Leader(metadata.ConsumerOffsets, 0).ID)))
		if err != nil {
			return err
		}
		g := resp.Groups[0]
		if len(g.Members) != 1 || len(g.Members[0].TargetAssignment.ActiveTasks) != 1 || g.Topology == nil || len(g.Topology.Subtopologies) != 1 {
			err = fmt.Errorf("the streams group is %+v, want its topology and a member with a task", g)
		}
		return cmp.Or(kerr.ErrorForCode(g.ErrorCode), err)
	})
}
