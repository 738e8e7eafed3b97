//go:build upgrade

package upgrade

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const lateRecords = 100

func TestRollingUpgradeWithAwaitedJournals(t *testing.T) {
	release, _ := buildRelease(t)
	current := testcluster.Build(t, ".")
	awaitsNoJournal := strings.HasPrefix(os.Getenv("RELEASE_COMMIT"), "1ac2d32e")
	t.Run("rollback", func(t *testing.T) {
		c := mountLate(t, release, current, release, current)
		if awaitsNoJournal { // that release has made the replicas ineligible
			electAsAdvised(t, c)
		}
		wantLateRecords(t, c)
	})
	t.Run("upgrade", func(t *testing.T) {
		if awaitsNoJournal {
			t.Skip("release 0.7.0 awaits no journal")
		}
		wantLateRecords(t, mountLate(t, release, release, current))
	})
}

// mountLate writes records with one binary, cuts the power, and starts the next without the journal volumes. It then
// mounts those, and starts each further binary.
func mountLate(t *testing.T, writer, beforeMount string, afterMount ...string) *testcluster.Cluster {
	c := testcluster.New(t, writer, 3)
	for _, n := range c.Nodes {
		n.JournalDir = filepath.Join(t.TempDir(), "volume")
		must(t, os.Mkdir(n.JournalDir, 0o700))
	}
	start := func(binary string) {
		for _, n := range c.Nodes {
			n.Binary = binary
		}
		c.Start()
	}
	start(writer)
	c.CreateTopic("late", 1)
	c.AwaitInSync("late")
	client := c.Client()
	for range lateRecords {
		must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "late", Value: []byte("v")}).FirstErr())
	}
	for _, n := range c.Nodes {
		n.Pause() // so that none outlives the others
	}
	for _, n := range c.Nodes {
		n.Kill()
		segments, err := filepath.Glob(filepath.Join(n.Dir, "logs", "*.log"))
		if len(segments) != 1 {
			t.Fatalf("segments %v, want one: %v", segments, err)
		}
		must(t, os.Truncate(segments[0], 0))
		must(t, os.Rename(n.JournalDir, n.JournalDir+".late"))
		must(t, os.Mkdir(n.JournalDir, 0o700))
	}
	start(beforeMount)
	for _, n := range c.Nodes {
		n.Kill()
		must(t, os.RemoveAll(n.JournalDir))
		must(t, os.Rename(n.JournalDir+".late", n.JournalDir))
	}
	start(afterMount[0])
	for _, binary := range afterMount[1:] {
		for _, n := range c.Nodes {
			n.Stop()
		}
		start(binary)
	}
	return c
}

func electAsAdvised(t *testing.T, c *testcluster.Cluster) {
	c.AwaitOutput("accept data loss with pawl cluster elect ", "cluster", "health")
	t.Log(c.MustRun("cluster", "elect", "late", "0", "--unclean"))
}

func wantLateRecords(t *testing.T, c *testcluster.Cluster) {
	c.AwaitInSync("late")
	if got := len(testcluster.Values(c.Read("late")...)); got != lateRecords {
		t.Errorf("the topic has %d records, want %d", got, lateRecords)
	}
	c.StopAndCheck()
}
