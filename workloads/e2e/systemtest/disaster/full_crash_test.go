package disaster

import (
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

func TestTwoNodesResumeAfterAFullCrashUnderLoad(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, fastHealth, "pawl.recovery.wait.ms=8000")
	c.Start()
	load := testcluster.NewCrashLoad(c)
	load.KillAll()
	c.Nodes[0].Launch()
	c.Nodes[1].Start()
	load.Verify()
	c.Nodes[2].Start()
	awaitHealthy(t, c)
}
