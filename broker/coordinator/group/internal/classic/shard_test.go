package classic

import (
	"math/rand/v2"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/offsets"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
)

func newShard(cfg shard.Config, rng *rand.Rand, image metadata.Image) *shard.Shard {
	s := &shard.Shard{Config: cfg, Rand: rng, Image: image}
	s.Protocols = []shard.Protocol{New(s)}
	s.Offsets = fakeOffsets{offsets.New(s), map[string]bool{}}
	return s
}

func groupsOf(s *shard.Shard) *Groups { return shard.PartOf[*Groups](s) }

// fakeOffsets lets a script declare that groups have offsets.
type fakeOffsets struct {
	shard.Offsets
	ids map[string]bool
}

func (f fakeOffsets) Has(id string) bool { return f.ids[id] || f.Offsets.Has(id) }
