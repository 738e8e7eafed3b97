package workload

import (
	"testing"

	"github.com/pawlbroker/pawl/sim/swarm"
)

func TestEveryWorkloadHasAName(t *testing.T) {
	if names := swarm.WorkloadNames(); len(names) != len(registry) {
		t.Errorf("the registry has %d workloads, but sim/swarm/workloads.go names %d: %v", len(registry), len(names), names)
	}
}
