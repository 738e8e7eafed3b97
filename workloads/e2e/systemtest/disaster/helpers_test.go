package disaster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// binary is pawl, as built by TestMain.
var binary string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "pawl-disaster")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	binary = filepath.Join(dir, "pawl")
	if err := testcluster.BuildTo(binary, "."); err != nil {
		panic(err)
	}
	m.Run()
}

// newCluster configures a cluster of voters without starting it.
func newCluster(t *testing.T, size int, settings ...string) *testcluster.Cluster {
	return testcluster.New(t, binary, size, settings...)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// copyDir copies the data directory of a stopped node and returns the path of the copy.
func copyDir(t *testing.T, n *testcluster.Node) string {
	t.Helper()
	backup := t.TempDir()
	must(t, os.CopyFS(backup, os.DirFS(n.Dir)))
	return backup
}

// restoreDir replaces the data directory of a stopped node by a copy of backup.
func restoreDir(t *testing.T, n *testcluster.Node, backup string) {
	t.Helper()
	wipeDir(t, n)
	must(t, os.CopyFS(n.Dir, os.DirFS(backup)))
}

// wipeDir empties the data directory of a stopped node.
func wipeDir(t *testing.T, n *testcluster.Node) {
	t.Helper()
	must(t, os.RemoveAll(n.Dir))
	must(t, os.Mkdir(n.Dir, 0o700))
}

// produceValues writes count records to partition 0 with acks=all, and returns their values.
func produceValues(t *testing.T, c *testcluster.Cluster, topic, prefix string, count int) (values []string) {
	t.Helper()
	client := c.Client(kgo.RecordDeliveryTimeout(testcluster.Timeout))
	defer client.Close()
	var records []*kgo.Record
	for i := range count {
		values = append(values, fmt.Sprintf("%s-%d", prefix, i))
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(values[i])})
	}
	must(t, client.ProduceSync(t.Context(), records...).FirstErr())
	return values
}

// expectValues fails the test unless the topic has exactly these values, in order.
func expectValues(t *testing.T, c *testcluster.Cluster, topic string, want []string) {
	t.Helper()
	if got := testcluster.Values(c.Read(topic)...); !slices.Equal(got, want) {
		t.Fatalf("%s has %d records, want %d:\n got %.300s\nwant %.300s", topic, len(got), len(want), fmt.Sprint(got), fmt.Sprint(want))
	}
}

// awaitLog waits until the log of the node's latest process contains text.
func awaitLog(t *testing.T, n *testcluster.Node, text string) {
	t.Helper()
	testcluster.Await(t, func() error {
		if !strings.Contains(n.Log(), text) {
			return fmt.Errorf("node %d has not logged %q", n.ID, text)
		}
		return nil
	})
}

// awaitHealthy waits until `pawl cluster health` finds no problem.
func awaitHealthy(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	testcluster.Await(t, func() error {
		if out, err := c.Run("cluster", "health"); err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
}
