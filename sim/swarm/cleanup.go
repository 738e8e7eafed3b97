package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Cleanup configures retention, compaction and resource limits. A zero field turns
// its workload off, or leaves the broker's default in place.
type Cleanup struct {
	// Topics is the number of topics of the cleanup workload, which writes records with keys. Policy selects the
	// first topic's cleanup.policy: delete (0), compact (1) or both (2). Each further topic takes the next policy.
	Topics, Policy int64
	// SharedPolicy applies Policy to the keyed topics of transactions and share groups too: 0 or 1.
	SharedPolicy int64
	// Unsynced gives the first topic pawl.flush=os: 0 or 1.
	Unsynced int64
	// Unclean adds a compacted topic that allows unclean elections: 0 or 1.
	Unclean int64
	// Keys is the number of keys per topic, less one.
	Keys int64
	// AlterMillis is the longest pause between two changes to these topics.
	AlterMillis int64
	// CheckMillis is the interval of retention, compaction and producer expiry.
	CheckMillis int64
	// DedupeBytes, BufferBytes and BytesPerSecond are the log cleaner's limits.
	DedupeBytes, BufferBytes, BytesPerSecond int64
	// OffsetsSegmentBytes is offsets.topic.segment.bytes.
	OffsetsSegmentBytes int64
	// ProducerExpiryMillis is producer.id.expiration.ms.
	ProducerExpiryMillis int64
	// FlushMillis and FlushMessages apply to the topic with pawl.flush=os.
	FlushMillis, FlushMessages int64
	// OneWrongClock confines wall-clock steps to one node: 0 or 1.
	OneWrongClock int64
	// Upgrade, if not 0, starts the cluster at the feature level of the previous release. With 1 an operator raises the level
	// during the run, and with 2 the cluster stays at it.
	Upgrade int64
	// OpenFiles bounds each node's descriptor cache.
	OpenFiles int64
	// ReserveBytes is pawl.disk.reserve.bytes. Zero means no reserve.
	ReserveBytes int64
	// LowSpace makes every disk report less than twice the reserve as free, so that the nodes
	// free parts of segments throughout the run: 0 or 1.
	LowSpace int64
	// SnapshotBytes bounds the metadata log, and ChunkBytes the parts in which its
	// snapshots are sent.
	SnapshotBytes, ChunkBytes int64
	// ExtraJournals is how many more journal files than by default are kept for reuse.
	ExtraJournals int64
	// ReuseMillis is pawl.segment.reuse.ms. Zero turns the reuse of segment files off.
	ReuseMillis int64
}

// fields lists the settings, each with its name, its variable, and its lowest and highest valid value.
func (c *Cleanup) fields() []field {
	return []field{
		{"keyed_topics", &c.Topics, 0, 100},
		{"keyed_policy", &c.Policy, 0, 2},
		{"shared_policy", &c.SharedPolicy, 0, 1},
		{"keyed_unsynced", &c.Unsynced, 0, 1},
		{"keyed_unclean", &c.Unclean, 0, 1},
		{"keys", &c.Keys, 0, 1000},
		{"alter_ms", &c.AlterMillis, 0, 1 << 30},
		{"cleanup_ms", &c.CheckMillis, 0, 1 << 30},
		{"dedupe_bytes", &c.DedupeBytes, 0, 1 << 30},
		{"cleaner_buffer_bytes", &c.BufferBytes, 0, 1 << 30},
		{"cleaner_bytes_per_s", &c.BytesPerSecond, 0, 1 << 40},
		{"offsets_segment_bytes", &c.OffsetsSegmentBytes, 0, 1 << 30},
		{"producer_expiry_ms", &c.ProducerExpiryMillis, 0, 1 << 30},
		{"flush_ms", &c.FlushMillis, 0, 1 << 30},
		{"flush_messages", &c.FlushMessages, 0, 1 << 30},
		{"one_wrong_clock", &c.OneWrongClock, 0, 1},
		{"upgrade", &c.Upgrade, 0, 2},
		{"open_files", &c.OpenFiles, 0, 1 << 20},
		{"reserve_bytes", &c.ReserveBytes, 0, 1 << 30},
		{"low_space", &c.LowSpace, 0, 1},
		{"snapshot_bytes", &c.SnapshotBytes, 0, 1 << 40},
		{"snapshot_chunk_bytes", &c.ChunkBytes, 0, 1 << 20},
		{"extra_journals", &c.ExtraJournals, 0, 100},
		{"reuse_ms", &c.ReuseMillis, 0, 86_400_000},
	}
}

// hasPolicy reports whether a topic starts with a cleanup.policy, which is numbered as Cleanup.Policy is.
func (c *Config) hasPolicy(policy int64) bool {
	shared := c.Cleanup.SharedPolicy * max(2*min(c.Transactions.Writers, 1), min(c.Share.Consumers, 1))
	return (policy+3-c.Cleanup.Policy)%3 < max(c.Cleanup.Topics, shared)
}

// lowSpaceReserveBytes is a disk reserve that the writes in flight never reach.
const lowSpaceReserveBytes = 64 << 20

func (c *Config) drawCleanup(seed uint64) {
	rng := kernel.Stream(seed, "swarm cleanup")
	c.Cleanup = Cleanup{
		Topics:               pick(rng, 0, 0, 1, 1, 2, 3),
		Policy:               pick(rng, 0, 1, 1, 2),
		SharedPolicy:         1,
		Unsynced:             pick(kernel.Stream(seed, "swarm keyed flush"), 0, 0, 1),
		Unclean:              pick(rng, 0, 0, 0, 1),
		Keys:                 pick(rng, 2, 15, 60, 300),
		AlterMillis:          pick(rng, 0, 200, 1000),
		CheckMillis:          pick(rng, 50, 200, 700),
		DedupeBytes:          pick(rng, 0, 150, 1000),
		BufferBytes:          pick(rng, 0, 32, 500),
		BytesPerSecond:       pick(rng, 0, 0, 200_000),
		OffsetsSegmentBytes:  pick(rng, 0, 500, 4000),
		ProducerExpiryMillis: pick(rng, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1000, 3000),
		FlushMillis:          pick(rng, 0, 0, 5, 30),
		FlushMessages:        pick(rng, 0, 0, 0, 6),
		OneWrongClock:        pick(rng, 0, 1, 1),
		Upgrade:              pick(rng, 0, 0, 0, 0, 0, 0, 0, 1, 1, 2),
		OpenFiles:            pick(rng, 0, 1, 4, 32),
		ReserveBytes:         pick(rng, 0, 0, 256<<10),
		SnapshotBytes:        pick(rng, 0, 0, 500, 5000),
		ChunkBytes:           pick(rng, 0, 256, 1024),
		ExtraJournals:        pick(rng, 0, 0, 0, 8),
		ReuseMillis:          pick(kernel.Stream(seed, "swarm reuse"), 0, 500, 3000, 3000),
	}
	if c.Cleanup.ReserveBytes > 0 {
		c.Cleanup.LowSpace = pick(rng, 0, 1)
	}
}
