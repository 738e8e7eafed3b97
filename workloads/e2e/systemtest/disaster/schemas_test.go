package disaster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/registry"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/formats"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

func registryOf(c *testcluster.Cluster) *registry.Client {
	deadline := time.Now().Add(testcluster.Timeout)
	return &registry.Client{Send: c.Client().Request, Parse: formats.Parse, Backoff: func(ctx context.Context, retry int) error {
		if time.Now().After(deadline) {
			return context.DeadlineExceeded
		}
		time.Sleep(registry.Delay(retry))
		return ctx.Err()
	}}
}

func registerAvro(t *testing.T, c *testcluster.Cluster, subject, text string, references ...rw.Reference) schema.ID {
	t.Helper()
	content := rw.Content{Format: schema.Avro, Text: text, References: references}
	registered, _, err := registryOf(c).Register(t.Context(), registry.Submission{Subject: subject, Content: content})
	must(t, err)
	return registered.Schema.ID
}

// populateRegistry adds a reference, a soft-deleted version, a configuration and a mode, and retires the last id, 4. It
// returns the registry's contents.
func populateRegistry(t *testing.T, c *testcluster.Cluster) registry.Snapshot {
	t.Helper()
	registerAvro(t, c, "money", `{"type":"record","name":"Money","fields":[{"name":"cents","type":"long"}]}`)
	registerAvro(t, c, "orders-value", `{"type":"record","name":"Order","fields":[{"name":"total","type":"Money"}]}`, rw.Reference{Name: "Money", Subject: "money", Version: 1})
	registerAvro(t, c, "deleted", `"int"`)
	registerAvro(t, c, "retired", `"string"`)
	r := registryOf(c)
	deleteSubject := func(subject string, permanent bool) {
		_, err := r.DeleteSubject(t.Context(), subject, permanent)
		must(t, err)
	}
	deleteSubject("deleted", false)
	deleteSubject("retired", false)
	deleteSubject("retired", true)
	must(t, r.SetConfig(t.Context(), rw.Global, rw.Option{Name: registry.OptionCompatibility, Value: "FULL"}))
	_, err := r.SetMode(t.Context(), "money", rw.ReadOnly, false)
	must(t, err)
	return dumpSchemas(t, c)
}

func dumpSchemas(t *testing.T, c *testcluster.Cluster) registry.Snapshot {
	t.Helper()
	snapshot, err := registryOf(c).Dump(t.Context())
	must(t, err)
	return snapshot
}

func expectSchemas(t *testing.T, c *testcluster.Cluster, want registry.Snapshot) {
	t.Helper()
	if got := dumpSchemas(t, c); !reflect.DeepEqual(got, want) {
		t.Fatalf("the registry has\n%+v\nwant\n%+v", got, want)
	}
}

func TestOnlyReplicaOfTheRegistryIsLost(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "offsets.topic.replication.factor=1")
	address, lost := testcluster.FreeAddress(t), c.Nodes[2]
	c.Nodes[0].Settings = append(c.Nodes[0].Settings, "pawl.registry.listen="+address)
	c.Start()
	createOn(c, "orders", "1")
	c.MustRun("topic", "config", "orders", "--set", "confluent.value.schema.validation=true")
	lostID := registerAvro(t, c, "orders-value", `"int"`)
	c.MustRun("cluster", "move", "__pawl_schemas", "0", "--to", fmt.Sprint(lost.ID))
	destroy(t, lost)

	file := filepath.Join(t.TempDir(), "record")
	must(t, os.WriteFile(file, []byte{0, 0, 0, 0, byte(lostID), 2}, 0o600))
	produce := []string{"produce", "orders", "--whole", "--file", file, "--timeout", "1s"}
	c.AwaitOutput("as when its topic has no leader", append(produce, "--encode", "--registry", address)...)
	c.AwaitOutput("the schema registry is unavailable", produce...)
	c.AwaitOutput("__pawl_schemas", "cluster", "health")

	lost.Start()
	c.AwaitOutput("elected", "cluster", "elect", "__pawl_schemas", "0", "--unclean", "--replica", fmt.Sprint(lost.ID))
	if id := registerAvro(t, c, "users-value", `"long"`); id == lostID {
		t.Errorf("id %d has a second meaning", id)
	}
}
