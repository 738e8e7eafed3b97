package upgrade

import (
	"os"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// A quorum is recovered from one directory of a released version, and then migrated.
func TestRecoverQuorumOfReleasedDirectory(t *testing.T) {
	binary := testcluster.Build(t, ".")
	for _, name := range []string{"11fe048-3node-killed", "f139664-3node-killed"} {
		t.Run(name, func(t *testing.T) {
			c, m := unpack(t, binary, name)
			for _, n := range c.Nodes[1:] {
				must(t, os.RemoveAll(n.Dir))
			}
			if plan := c.MustRun("recover", "quorum", "--data-dir", c.Nodes[0].Dir, "--yes"); !strings.Contains(plan, "pawl serve --upgrade") {
				t.Errorf("the plan omits the migration:\n%s", plan)
			}
			expectMigrationAdvice(t, c.Nodes[0])
			c.Nodes[0].Flags = []string{"--upgrade"}
			c.Start()
			c.AwaitInSync("idempotent", "__consumer_offsets")
			c.checkProducer(m.ProducerID, fixtureBatches)
			if got := len(c.Read("idempotent")[0].Records); got != fixtureBatches {
				t.Errorf("%d records, want %d", got, fixtureBatches)
			}
			c.AwaitOutput(releaseHold, "cluster", "health")
		})
	}
}
