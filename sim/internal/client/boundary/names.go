package boundary

import (
	"math/rand/v2"
	"strings"
)

// IDs returns two group or transactional ids: the usual ones, or two that a broker could mishandle or confuse.
func (g Generator) IDs(rng *rand.Rand, usual [2]string) [2]string {
	if !g.Enabled() {
		return usual
	}
	long := strings.Repeat("i", 300)
	return pick(rng,
		usual,
		[2]string{"Aa", "BB"}, // Java's hashCode, which selects the coordinator, is equal
		[2]string{"polygenelubricants", "GydZG_"}, // their hashCode is the least int32, which has no absolute value
		[2]string{"gruppé", "группа😀"},
		[2]string{long + "a", long + "b"},
		[2]string{"a.b", "a_b"},
		[2]string{"id", "ID"},
		[2]string{"id", "id "},
		[2]string{"log", "log-0"},      // a topic and its partition
		[2]string{"g", "g\x00\x03log"}, // the second continues like the key of an offset of the first
		[2]string{"*", "__consumer_offsets"},
		[2]string{" ", "a/b:c\x00*"},
	)
}

// GroupIDs is IDs for groups without members, whose id may also be empty.
func (g Generator) GroupIDs(rng *rand.Rand, usual [2]string) [2]string {
	ids := g.IDs(rng, usual)
	if g.Enabled() && rng.IntN(6) == 0 {
		ids[1] = ""
	}
	return ids
}

// TopicNames returns two valid topic names: the usual ones, or two that a broker could mishandle or confuse.
func (g Generator) TopicNames(rng *rand.Rand, usual [2]string) [2]string {
	if !g.Enabled() {
		return usual
	}
	const maxNameBytes = 249
	long := strings.Repeat("t", maxNameBytes-1)
	return pick(rng,
		usual,
		[2]string{long + "a", long + "b"},
		[2]string{"t", "t-0"}, // the second looks like a partition of the first
		[2]string{"name", "NAME"},
		[2]string{"...", "-"},
		[2]string{"lo", "log-0"},                  // a prefix of the main topic, and its partition
		[2]string{"t-0.0-delete", "t-0.0-future"}, // Kafka's directories of deleted and moving replicas
		[2]string{"__consumer_offset", "__consumer_offsets-0"},
		[2]string{"__a.b", "_a_b.tmp"},
	)
}
