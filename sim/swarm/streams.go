package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Streams configures the streams group. It has the session timeout and the initial delay of Config.Members.
type Streams struct {
	// Members is the number of stream threads. Every two share a process, and the third is static.
	Members int64
	// Standbys is group.streams.num.standby.replicas.
	Standbys int64
}

func (s *Streams) fields() []field {
	return []field{
		{"streams_members", &s.Members, 0, 100},
		{"streams_standbys", &s.Standbys, 0, 2},
	}
}

func (c *Config) drawStreams(seed uint64) {
	rng := kernel.Stream(seed, "swarm streams group")
	if rng.IntN(6) == 0 {
		c.Streams = Streams{Members: pick(rng, 2, 4, 5), Standbys: pick(rng, 0, 1, 1, 2)}
	}
}
