package fault

import (
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// The roles that a fault's target can have.
const (
	roleNotServing = "a node that does not serve"
	roleController = "the controller"
	roleLeader     = "a leader"
	roleFollower   = "a follower"
)

func coveragePoint(f swarm.Fault, role string) string { return "fault: " + f.String() + " at " + role }

// CoveragePoints returns a fault's coverage points, one for each role of its target.
func CoveragePoints(f swarm.Fault) (points []string) {
	if kindOf(f).clusterWide {
		return nil
	}
	for _, role := range []string{roleNotServing, roleController, roleLeader, roleFollower} {
		points = append(points, coveragePoint(f, role))
	}
	return points
}

func roleOf(c *cluster.Cluster, m *cluster.Machine) string {
	if !m.Serving() {
		return roleNotServing
	}
	if c.Controller() == m {
		return roleController
	}
	for p := range c.Check.Newest().PartitionsOf(m.NodeID()) {
		if p.Leader == m.NodeID() {
			return roleLeader
		}
	}
	return roleFollower
}
