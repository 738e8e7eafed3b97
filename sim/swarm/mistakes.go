package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Mistakes configures a drill, in which an operator makes mistakes on a small cluster of its own.
type Mistakes struct {
	// Count is the number of mistakes, each followed by a recovery. With 0 the run has no drill.
	Count int64
	// Kind selects a mistake by its number in sim/WORKLOADS.md. With 0, each is drawn.
	Kind int64
}

const mistakeKinds = 14

func (m *Mistakes) fields() []field {
	return []field{
		{"mistakes", &m.Count, 0, 10},
		{"mistake_kind", &m.Kind, 0, mistakeKinds},
	}
}

// drawMistakes gives a drill to one in four of the runs to whose cost it adds little: clusters with the default duration.
func (c *Config) drawMistakes(seed uint64, defaultDuration bool) {
	if rng := kernel.Stream(seed, "swarm mistakes"); rng.IntN(4) == 0 && c.Nodes > 1 && defaultDuration {
		c.Mistakes.Count = pick(rng, 1, 2)
	}
}
