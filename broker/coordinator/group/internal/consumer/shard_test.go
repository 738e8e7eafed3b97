package consumer

import (
	"math/rand/v2"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/classic"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/offsets"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
)

func newShard(cfg shard.Config, rng *rand.Rand, image metadata.Image) *shard.Shard {
	s := &shard.Shard{Config: cfg, Rand: rng, Image: image}
	classics := classic.New(s)
	s.Protocols = []shard.Protocol{classics, New(s, classics)}
	s.Offsets = offsets.New(s)
	return s
}

func groupsOf(s *shard.Shard) *Groups { return shard.PartOf[*Groups](s) }
