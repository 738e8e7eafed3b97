package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Disks configures the data directories of every node. Zero means one.
type Disks struct {
	// More is the number of disks beside the one that holds the metadata log.
	More int64
	// MetadataOnly keeps replicas off the first disk: 0 or 1.
	MetadataOnly int64
	// Late adds the other disks at a node's first restart: 0 or 1. It does not apply with
	// MetadataOnly.
	Late int64
	// MoveMillis is the longest pause between two requests to move replicas between disks.
	MoveMillis int64
	// MoveBytesPerSecond is replica.alter.log.dirs.io.max.bytes.per.second; 0 is unlimited.
	MoveBytesPerSecond int64
	// SyncStepBytes puts the production code that writes files back and syncs them (vfs.WithSyncer) on top
	// of each disk, with this write-back step. That code fails every sync after a failed one. With 0, storage
	// runs on the bare disk, where a repeated sync succeeds without the data.
	SyncStepBytes int64
	// Journal gives each node a volume for pawl.journal.dir. With 1 that is always set, and with 2 at two starts in three.
	Journal int64
}

func (d *Disks) fields() []field {
	return []field{
		{"more_disks", &d.More, 0, 3},
		{"metadata_disk", &d.MetadataOnly, 0, 1},
		{"late_disks", &d.Late, 0, 1},
		{"disk_move_ms", &d.MoveMillis, 0, 1 << 30},
		{"disk_move_rate", &d.MoveBytesPerSecond, 0, 1 << 40},
		{"sync_step_bytes", &d.SyncStepBytes, 0, 1 << 30},
		{"journal_volume", &d.Journal, 0, 2},
	}
}

// drawDisks gives several disks to one run in four, and to every run with a fault that needs them. Half
// of all runs get the production sync code, and a quarter a journal volume.
func (c *Config) drawDisks(seed uint64) {
	rng := kernel.Stream(seed, "swarm disks")
	if rng.IntN(4) == 0 || c.hasFault(needsDisks) {
		c.Disks = Disks{
			More:               pick(rng, 1, 1, 2),
			MetadataOnly:       pick(rng, 0, 0, 0, 1),
			Late:               pick(rng, 0, 0, 1),
			MoveMillis:         pick(rng, 0, 100, 300, 1500),
			MoveBytesPerSecond: pick(rng, 0, 0, 64<<10),
		}
	}
	c.Disks.SyncStepBytes = pick(kernel.Stream(seed, "swarm syncer"), 0, 0, 256, 2048)
	c.Disks.Journal = pick(kernel.Stream(seed, "swarm journal volume"), 0, 0, 0, 0, 0, 0, 1, 2)
}
