package share

import (
	"math/rand/v2"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/classic"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/consumer"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/offsets"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
)

func newShard(cfg shard.Config, rng *rand.Rand, image metadata.Image) *shard.Shard {
	s := &shard.Shard{Config: cfg, Rand: rng, Image: image}
	classics := classic.New(s)
	s.Protocols = []shard.Protocol{classics, consumer.New(s, classics), New(s)}
	s.Offsets = offsets.New(s)
	return s
}

func groupsOf(s *shard.Shard) *Groups { return shard.PartOf[*Groups](s) }

func definition(cfg shard.Config, rng *rand.Rand) coordination.Definition {
	return shard.Definition(func(image metadata.Image) coordination.Shard { return &shard.Runtime{Shard: newShard(cfg, rng, image)} })
}
