package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Backup configures the backups of a run, one of which is restored into another cluster at the end.
type Backup struct {
	// PauseMillis is the longest pause between two backups. If it is 0, the other fields have no effect.
	PauseMillis int64
	// ChunkBytes is the size of the objects, or 0 for the default.
	ChunkBytes int64
	// Keep is the number of backups that are kept, or 0 for all.
	Keep int64
	// StoreFaultPercent is the chance of each fault of the object store.
	StoreFaultPercent int64
	// StoreMillis bounds the duration of a request to the store. A slow copy lets compaction and retention pass it.
	StoreMillis int64
	// KillPercent is the share of the backups and restores whose command is killed.
	KillPercent int64
}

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
	// Most of what can go wrong involves transactions.
	oneIn := 16
	if c.Transactions.Writers > 0 {
		oneIn = 4
	}
	if rng.IntN(oneIn) > 0 || c.Lax == laxOSFlush {
		c.Backup.PauseMillis = 0
	}
}
