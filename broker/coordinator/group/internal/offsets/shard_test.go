package offsets

import (
	"math/rand/v2"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
)

func newShard(cfg shard.Config, rng *rand.Rand, image metadata.Image) *shard.Shard {
	s := &shard.Shard{Config: cfg, Rand: rng, Image: image}
	s.Offsets = New(s)
	return s
}

func storeOf(s *shard.Shard) *Store { return shard.PartOf[*Store](s) }
