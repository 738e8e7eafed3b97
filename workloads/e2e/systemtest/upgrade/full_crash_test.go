//go:build upgrade

package upgrade

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// Release 0.7.0 leaves most such clusters with diverged replicas, which the advice of health must bring back.
func TestRollingUpgradeAfterAFullCrash(t *testing.T) {
	release, _ := buildRelease(t)
	settings := []string{"pawl.recovery.wait.ms=3000"}
	current := testcluster.Build(t, ".")
	c := testcluster.New(t, current, 3, settings...)
	for _, n := range c.Nodes {
		n.Binary = release
	}
	c.Start()
	load := testcluster.NewCrashLoad(c)
	load.KillAll()
	c.Nodes[0].Launch()
	c.Nodes[1].Start()
	c.Nodes[2].Start()
	for _, n := range c.Nodes {
		n.Stop()
		n.Binary = current
		n.Start()
	}

	keepLeader := regexp.MustCompile(`to drop them, run pawl (cluster elect \S+ \d+ --unclean --replica \d+)`)
	testcluster.Await(t, func() error {
		health, err := c.Run("cluster", "health")
		if err == nil {
			return nil
		}
		for _, advice := range keepLeader.FindAllStringSubmatch(health, -1) {
			out, _ := c.Run(strings.Fields(advice[1])...) // health repeats a step that has failed
			t.Logf("%s: %s", advice[1], out)
		}
		return fmt.Errorf("%w\n%s", err, health)
	})
	c.AwaitInSync()
	load.Verify()
}
