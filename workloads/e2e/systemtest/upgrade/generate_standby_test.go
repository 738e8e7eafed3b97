//go:build upgrade

package upgrade

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// buildWithClockAhead builds the release as if its machine's clock were 100 years ahead. The trash keeps an entry for at
// most a year, so those of a fixture must date from the future.
func buildWithClockAhead(t *testing.T) string {
	source, dir := os.Getenv("RELEASE_SOURCE"), t.TempDir()
	original := filepath.Join(source, "broker/server/host/clock.go")
	if _, err := os.Stat(original); err != nil {
		original = filepath.Join(source, "broker/host/clock.go") // up to 0.10.0
	}
	shifted, overlay := filepath.Join(dir, "clock.go"), filepath.Join(dir, "overlay.json")
	text, err := os.ReadFile(original)
	must(t, err)
	if !bytes.Contains(text, []byte(".UnixMilli()")) {
		t.Fatalf("%s no longer reads the wall clock", original)
	}
	must(t, os.WriteFile(shifted, bytes.ReplaceAll(text, []byte(".UnixMilli()"), []byte(".AddDate(100, 0, 0).UnixMilli()")), 0o644))
	must(t, os.WriteFile(overlay, fmt.Appendf(nil, `{"Replace": {%q: %q}}`, original, shifted), 0o644))
	t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -overlay="+overlay)
	return testcluster.Build(t, source)
}

// writeStandbyFixture restarts the standby twice, and kills it while its link is active.
func writeStandbyFixture(t *testing.T, release, name string) {
	root := t.TempDir()
	p := newStandbyPair(t, release, root, name)
	source, c := p.source, p.standby
	source.Start()
	c.Start()
	writer := func(c *cluster) func(topic string, from, to int) {
		producer, _, err := c.Client().ProducerID(t.Context())
		must(t, err)
		return func(topic string, from, to int) {
			for sequence := from; sequence < to; sequence++ {
				c.produceAt(topic, producer, sequence)
			}
		}
	}
	writeSource, write := writer(source), writer(c)

	source.CreateTopic("orders", 1)
	source.run("quota set --user alice consumer_byte_rate=1000000")
	writeSource("orders", 0, 2)
	c.run("link create old --topic orders --from " + source.Nodes[0].Addr)
	c.awaitOffsets("orders", 0, 1)
	c.await("quota list", "1000000")
	c.run("link pause old")

	c.run("cluster config --set pawl.trash.retention.ms=31536000000")
	for _, topic := range []string{"tiered", "deleted"} {
		c.CreateTopic(topic, 1, "remote.storage.enable=true", "segment.bytes=1024", "local.retention.bytes=1", "local.retention.ms=1")
		write(topic, 0, 4)
		testcluster.Await(t, func() error {
			starts, err := kadm.NewClient(c.Client()).ListLocalLogStartOffsets(t.Context(), topic)
			if at := starts[topic][0].Offset; err != nil || at < 4 {
				return fmt.Errorf("the local log of %s starts at %d: %v", topic, at, err)
			}
			return nil
		})
	}
	c.run("group seek billing --topic deleted --to 3")
	c.CreateTopic("held", 1, "segment.bytes=1024")
	write("held", 0, 4)
	c.StopAndCheck()

	c.Nodes[0].Binary = buildWithClockAhead(t)
	c.Start()
	c.run("topic delete deleted")
	c.CreateTopic("deleted", 1)
	writer(c)("deleted", 0, 2)
	c.run("topic delete deleted")
	c.run("topic config held --set retention.ms=1")
	t.Log(c.run("topic list --deleted"))
	c.StopAndCheck()

	claims := p.files(storeclaim.Prefix)
	c.Nodes[0].Binary = release
	c.Start()

	// The checkpoint gets a gap, and another leader epoch of the source.
	source.StopAndCheck()
	source.Start()
	writeSource("orders", 2, 6)
	source.run("topic trim orders --partition 0 --before 4")
	c.run("link resume old")
	c.awaitOffsets("orders", 0, 1, 4, 5)
	c.await("link status old", "orders-0: lacks 2 offsets")
	testcluster.Await(t, func() error {
		if now := p.files(storeclaim.Prefix); len(now) != 1 || len(claims) > 0 && now[0] == claims[len(claims)-1] {
			return fmt.Errorf("the claims are %v, and were %v before the restart", now, claims)
		}
		return nil
	})
	c.killAll()
	writeSource("orders", 6, 8)
	source.StopAndCheck()
	must(t, os.MkdirAll("testdata/standby", 0o755))
	writeZip(t, filepath.Join("testdata", "standby", name+".zip"), root)
}
