package alerting

import (
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

func TestProfileLeavesCommentsUnchanged(t *testing.T) {
	const comment = "ran pawl cluster drain 2"
	c := newCluster(t, testcluster.Build(t, "."), 1)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	c.Start()
	c.MustRun("profile", "create", "prod", "--brokers", c.Addrs()[0])
	c.MustRun("cluster", "alerts", "silence", "--node", "1", "--for", "1h", "--comment", comment)
	c.AwaitOutput(comment, "cluster", "alerts", "--profile", "prod", "--brokers", c.Addrs()[0])
}
