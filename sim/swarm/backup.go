package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Backup configures the backups of a run, one of which is restored into another cluster at the end.
type Backup struct {
	// PauseMillis is the longest pause between two backups. If it is 0, the run has no backups, and the other fields
	// have no effect.
	PauseMillis int64
	// ChunkBytes is the size of the objects, or 0 for the default.
	ChunkBytes int64
	// Keep is the number of backups that are kept, or 0 for all.
	Keep int64
	// StoreFaultPercent is the chance of each fault of the object store.
	StoreFaultPercent int64
	// StoreMillis bounds the duration of a request to the store. A slow store gives compaction and retention time to
	// remove records that a running backup has not copied yet.
	StoreMillis int64
	// KillPercent is the share of the backups and restores whose command is killed.
	KillPercent int64
}

// fields lists the settings for parsing, printing and validation. Each has its name, its variable, and its lowest and
// highest valid values.
func (b *Backup) fields() []field {
	return []field{
		{"backup_pause_ms", &b.PauseMillis, 0, 1 << 30},
		{"backup_chunk_bytes", &b.ChunkBytes, 0, 64 << 20},
		{"backup_keep", &b.Keep, 0, 1000},
		{"backup_store_fault_percent", &b.StoreFaultPercent, 0, 10},
		{"backup_store_ms", &b.StoreMillis, 0, 1000},
		{"backup_kill_percent", &b.KillPercent, 0, 90},
	}
}

// drawBackup chooses c.Backup at random from the run's seed. Most runs get no backups. pick chooses one of its
// arguments, so a repeated value is more likely.
func (c *Config) drawBackup(seed uint64) {
	rng := kernel.Stream(seed, "swarm backup")
	c.Backup = Backup{
		PauseMillis:       pick(rng, 100, 500, 3000),
		ChunkBytes:        pick(rng, 2000, 16<<10, 256<<10),
		Keep:              pick(rng, 0, 1, 3),
		StoreFaultPercent: pick(rng, 0, 0, 1),
		StoreMillis:       pick(rng, 0, 5, 30, 150),
		KillPercent:       pick(rng, 0, 30),
	}
	// One run in 16 has backups. With transactions it is one in 4, since most of what can go wrong involves them.
	oneIn := 16
	if c.Transactions.Writers > 0 {
		oneIn = 4
	}
	if rng.IntN(oneIn) > 0 {
		c.Backup.PauseMillis = 0
	}
}
