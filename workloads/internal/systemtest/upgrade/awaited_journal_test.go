//go:build upgrade

package upgrade

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/workloads/internal/systemtest/testcluster"
)

func TestRollingUpgradeWithAwaitedJournals(t *testing.T) {
	release, level := buildRelease(t)
	if level < metadata.LevelDelegation {
		t.Skip("the release has no journal volumes")
	}
	current := testcluster.Build(t, ".")
	t.Run("rollback", func(t *testing.T) { mountLate(t, release, current, release, current) })
	t.Run("upgrade", func(t *testing.T) {
		if strings.HasPrefix(os.Getenv("RELEASE_COMMIT"), "1ac2d32e") {
			t.Skip("release 0.7.0 awaits no journal")
		}
		mountLate(t, release, release, current)
	})
}

// mountLate writes records with one binary, cuts the power, and starts the next without the journal volumes. It then
// mounts those, and starts each further binary. The last must serve all records.
func mountLate(t *testing.T, writer, beforeMount string, afterMount ...string) {
	const records = 100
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
	for range records {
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
	c.AwaitInSync("late")
	if got := len(testcluster.Values(c.Read("late")...)); got != records {
		t.Errorf("the topic has %d records, want %d", got, records)
	}
	c.StopAndCheck()
}
