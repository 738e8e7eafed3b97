package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// compressionTypes is indexed by Config.Compression. It omits snappy, whose output depends on the
// processor and would make runs differ between machines.
var compressionTypes = []string{"producer", "uncompressed", "lz4", "zstd", "gzip"}

// CompressionType returns the brokers' compression.type.
func (c *Config) CompressionType() string { return compressionTypes[c.Compression] }

// drawCompression favours the cheap codecs.
func drawCompression(seed uint64) int64 {
	choices := []int64{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 2, 2, 3, 4}
	return choices[kernel.Stream(seed, "swarm compression").IntN(len(choices))]
}
