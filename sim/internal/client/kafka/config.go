package kafka

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/client/boundary"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// Config is common to the clients of a run.
type Config struct {
	MaxPause       time.Duration // longest pause between two operations
	MaxWait        time.Duration // longest a fetch may wait at the node
	RestartPercent int           // percentage of retries at which an idempotent producer restarts with a new id
	CompressedIn10 int           // how many of 10 batches are compressed
	Topic          NewTopic      // template for created topics
	Boundary       boundary.Generator
	// WallClock returns the time of day, for record timestamps.
	WallClock func() record.Timestamp
}

// BuildBatch builds the batch, and sometimes compresses it.
func (c *Config) BuildBatch(b *record.Builder, options record.Options, rng *rand.Rand) record.Batch {
	if rng.IntN(10) < c.CompressedIn10 {
		// Use LZ4 or zstd. Snappy's output depends on the processor, which would break
		// determinism.
		batch, err := b.Compressed(options, codec.LZ4+int8(rng.IntN(2)), codec.Compress)
		if err == nil {
			return batch
		}
	}
	return b.Build(options)
}

// Rack returns the rack of a node, numbered from 0.
func Rack(node int) string { return fmt.Sprintf("r%d", node%3) }
