package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Schemas configures the workload of the schema registry.
type Schemas struct {
	// Clients is the number of clients that register, read and delete schemas.
	Clients int64
}

func (s *Schemas) fields() []field {
	return []field{{"schema_clients", &s.Clients, 0, 8}}
}

func (c *Config) drawSchemas(seed uint64) {
	rng := kernel.Stream(seed, "swarm schemas")
	if rng.IntN(3) == 0 {
		c.Schemas.Clients = pick(rng, 2, 3, 4)
	}
}
