package swarm

import (
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim/kernel"
)

// perturbation is the perturbation points of a focused run. It also names the workloads without which they
// matter little: those that change the metadata, or cause background work.
type perturbation struct{ points, workloads string }

// perturbations has few points in each entry, because together they keep the cluster from doing anything.
var perturbations = []perturbation{
	{"late-requests", "operator,tiering"},
	{"late-requests", "operator,tiering"},
	{"late-requests,stale-metadata", "operator,topic-churn"},
	{"late-requests,late-timers,idle-clients", "tiering"},
	{"stale-metadata,late-timers,idle-clients", "topic-admins"},
	{"stale-metadata,late-timers,idle-clients", "topic-admins"},
	{"stale-metadata,late-timers,idle-clients", "operator"},
	{"failed-attempts", "groups,cleanup"},
	{"failed-attempts", "tiering"},
	{"failed-attempts,late-requests", "transactions"},
}

func perturbs(f Fault) bool { return f.spec().Perturbs }

// drawPerturbation returns, for one in four clusters, some of the allowed points and the workloads that suit them.
func drawPerturbation(seed uint64, nodes int64, allowed []Fault) (points []Fault, workloads []string) {
	rng := kernel.Stream(seed, "swarm points")
	if nodes == 1 || rng.IntN(4) > 0 {
		return nil, nil
	}
	p := oneOf(rng, perturbations...)
	names := strings.Split(p.points, ",")
	points = slices.DeleteFunc(slices.Clone(allowed), func(f Fault) bool { return !slices.Contains(names, f.String()) })
	return points, strings.Split(p.workloads, ",")
}

// favourPerturbation gives a small run the time for a few failovers in a row, and frequent changes of the metadata.
func (c *Config) favourPerturbation() {
	c.DurationMillis, c.OperateMillis = 3000, 200
	c.Clients.Slowdown += 2
	c.Search.Condition = 0
	if c.Nodes >= 3 {
		c.Voters, c.Replication = max(c.Voters, 3), max(c.Replication, 2)
	}
}
