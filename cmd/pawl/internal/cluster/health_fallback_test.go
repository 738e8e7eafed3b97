package cluster

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

func TestFallbackTakesOnlyUnregisteredVotersFromTheStatus(t *testing.T) {
	of := func(node int32) problem { return problem{Resource: health.Resource{Node: &node}} }
	r := healthReport{Problems: []problem{of(2)}}
	r.addUnregistered(&health.Status{Nodes: []health.Node{{ID: 1}}, Problems: []problem{{}, of(1), of(2), of(3)}})
	if len(r.Problems) != 2 || r.Problems[1].Name() != "node 3" {
		t.Errorf("the problems are %+v, want those of nodes 2 and 3", r.Problems)
	}
}
