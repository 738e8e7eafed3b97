package swarm

import (
	"cmp"

	"github.com/pawlbroker/pawl/sim/kernel"
)

// Link configures a cluster link between two small clusters, which are separate from the run's own.
type Link struct {
	// LoadMillis is how long the link mirrors under load. With 0 the run has no link.
	LoadMillis int64
	// FaultKinds is the number of kinds of fault that each of the clusters draws.
	FaultKinds int64
	// Ending selects how the link ends, by its number in sim/WORKLOADS.md. With 0 it is drawn.
	Ending int64
}

const linkEndings = 7

func (l *Link) fields() []field {
	return []field{
		{"link_ms", &l.LoadMillis, 0, 60_000},
		{"link_faults", &l.FaultKinds, 0, 10},
		{"link_ending", &l.Ending, 0, linkEndings},
	}
}

// drawsLink reports whether a seed has a link. It costs as much as several runs, so few have one, and only if the user has
// left the shape of the run to the seed.
func (o Options) drawsLink(seed uint64) bool {
	return o.Size == "" && o.Nodes == 0 && o.Duration == 0 && kernel.Stream(seed, "swarm link").IntN(40) == 0
}

func (c *Config) enableLink() {
	c.Link.LoadMillis = cmp.Or(c.Link.LoadMillis, 3000)
	if c.HasFaults() {
		c.Link.FaultKinds = cmp.Or(c.Link.FaultKinds, 2)
	}
}
