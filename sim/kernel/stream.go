package kernel

import (
	"math/rand/v2"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/digest"
)

// Stream returns the random number generator for one purpose. It depends only on its
// arguments, so removing one fault from a run does not change any other draw.
func Stream(seed uint64, purpose string, index ...uint64) *rand.Rand {
	// Hash the arguments, and hash the result again for the second word of the generator's seed.
	var a, b digest.Digest
	a.Word(seed)
	a.String(purpose)
	for _, i := range index {
		a.Word(i)
	}
	b.Word(uint64(a))
	return rand.New(rand.NewPCG(uint64(a), uint64(b)))
}

// Stream is like the function Stream, with this run's seed.
func (k *Kernel) Stream(purpose string, index ...uint64) *rand.Rand {
	return Stream(k.seed, purpose, index...)
}

// Between draws a duration in [lo, hi).
func Between(rng *rand.Rand, lo, hi time.Duration) time.Duration {
	if hi <= lo {
		return lo
	}
	return lo + time.Duration(rng.Int64N(int64(hi-lo)))
}

// Skewed draws a long-tailed duration in [lo, hi), as for network and disk delays. About
// half of the draws are in the lowest sixteenth of the range.
func Skewed(rng *rand.Rand, lo, hi time.Duration) time.Duration {
	// Halve the range up to four times. Each step stops with a probability of one in six.
	for range 4 {
		if rng.IntN(6) == 0 {
			break
		}
		hi = lo + (hi-lo)/2
	}
	return Between(rng, lo, hi)
}

// Percent returns true with a probability of p percent.
func Percent(rng *rand.Rand, p int) bool { return p > 0 && rng.IntN(100) < p }
