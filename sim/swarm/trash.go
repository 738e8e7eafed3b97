package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Trash configures the trash and its workload.
type Trash struct {
	// RetentionMillis is pawl.trash.retention.ms.
	RetentionMillis int64
}

func (t *Trash) fields() []field {
	return []field{{"trash_ms", &t.RetentionMillis, 0, 10_000}}
}

func (c *Config) drawTrash(seed uint64) {
	rng := kernel.Stream(seed, "swarm trash")
	if rng.IntN(4) == 0 {
		c.Trash.RetentionMillis = pick(rng, 1000, 4000)
	}
}
