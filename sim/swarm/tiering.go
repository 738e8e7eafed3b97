package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Tiering configures tiered topics. A zero field turns its feature off, or leaves the broker's default in place.
type Tiering struct {
	// Percent is the chance that a topic of a workload unrelated to tiering is tiered. Above 0 the cluster has an
	// object store, and also a tiered topic with clients of its own. With 0 the other fields have no effect.
	Percent int64
	// OperateMillis is the longest pause between two changes of a topic's tiering settings.
	OperateMillis int64
	// ObjectBytes, ChunkBytes, CacheBytes and ManifestObjects are the pawl.remote settings of those names.
	ObjectBytes, ChunkBytes, CacheBytes, ManifestObjects int64
	// BytesPerSecond is the quota of both uploads and downloads.
	BytesPerSecond int64
	// FullCopies makes new replicas copy their leader's whole local log: 0 or 1.
	FullCopies int64
	// StoreMicros is the longest duration of a request to the store, in the absence of faults.
	StoreMicros int64
	// PageObjects is the number of keys on a page of a listing.
	PageObjects int64
}

// fields returns the name, the variable, the minimum and the maximum of each setting.
func (t *Tiering) fields() []field {
	return []field{
		{"tiered_percent", &t.Percent, 0, 100},
		{"tier_operate_ms", &t.OperateMillis, 0, 1 << 30},
		{"tier_object_bytes", &t.ObjectBytes, 0, 1 << 30},
		{"tier_chunk_bytes", &t.ChunkBytes, 0, 64 << 20},
		{"tier_cache_bytes", &t.CacheBytes, 0, 1 << 40},
		{"tier_manifest_objects", &t.ManifestObjects, 0, 64},
		{"tier_bytes_per_s", &t.BytesPerSecond, 0, 1 << 40},
		{"tier_full_copies", &t.FullCopies, 0, 1},
		{"store_us", &t.StoreMicros, 0, 100_000},
		{"store_page_objects", &t.PageObjects, 0, 1000},
	}
}

func (c *Config) drawTiering(seed uint64) {
	rng := kernel.Stream(seed, "swarm tiering")
	c.Tiering = Tiering{
		Percent:         pick(rng, 30, 70, 100),
		OperateMillis:   pick(rng, 0, 200, 1000),
		ObjectBytes:     pick(rng, 0, 0, 700, 5000),
		ChunkBytes:      pick(rng, 0, 300, 2000),
		CacheBytes:      pick(rng, 0, 0, 30_000),
		ManifestObjects: pick(rng, 0, 2, 2, 4),
		BytesPerSecond:  pick(rng, 0, 0, 0, 300_000),
		FullCopies:      pick(rng, 0, 0, 0, 1),
		StoreMicros:     pick(rng, 500, 3000, 20_000),
		PageObjects:     pick(rng, 0, 20),
	}
	if rng.IntN(4) > 0 {
		c.Tiering.Percent = 0
	}
}

// dropStoreFaults disables the faults of the object store if the run has no store.
func (c *Config) dropStoreFaults() {
	if c.Tiering.Percent == 0 {
		c.disableFaults(needsStore)
	}
}
