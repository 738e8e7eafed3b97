package fault

// This file has the faults that affect one disk of a node with several.

import (
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/faultspec"
	"github.com/pawlbroker/pawl/storage/job"
)

func init() {
	register(faultspec.Spec{
		Name:        "disk-missing",
		Description: "A node is killed, and starts with one data disk unusable until its next restart",
		OneIn:       16, IntervalsMillis: []int64{1500, 4000}, NeedsDisks: true,
	}, kind{inject: loseAccessToDisk})
	register(faultspec.Spec{
		Name:        "disk-swap",
		Description: "One of a node's disks is replaced with an empty one, or is left out of `log.dirs` until the next restart",
		OneIn:       16, IntervalsMillis: []int64{2000, 5000}, NeedsDisks: true, NeedsPeers: true, Destroys: true,
	}, kind{inject: swapDisk, oneVictim: true})
}

// loseAccessToDisk implements disk-missing. SetPresence determines what the next process finds: a disk of
// which only the id can be read (Unusable), or nothing at all (Unidentified).
func loseAccessToDisk(f *occurrence) {
	if f.target.DiskCount() == 1 { // in a plan that was shrunk
		return
	}
	f.count()
	// Disk 0 holds the metadata log, without which the node cannot start.
	dir := max(f.dir(), 1)
	presences := []cluster.Presence{cluster.Unusable, cluster.Unidentified}
	f.target.SetPresence(dir, presences[f.rng.IntN(len(presences))])
	f.target.Kill()
}

// swapDisk implements disk-swap. It spares a node that has the last copy of a partition.
func swapDisk(f *occurrence) {
	if f.target.DiskCount() == 1 || f.target.HoldsLastCopy() {
		return
	}
	f.count()
	// A third of the time, leave the last disk out of log.dirs, unless it is the only one that may hold
	// replicas. The checker counts that as a loss of durable data.
	last := job.Dir(f.target.DiskCount() - 1)
	isOnlyDataDisk := last == 1 && f.cluster.MetadataOnly()
	if f.rng.IntN(3) == 0 && !isOnlyDataDisk {
		f.target.SetPresence(last, cluster.Unconfigured)
		f.cluster.Check.Losses++
		f.target.Kill()
	} else {
		f.target.ReplaceOneDisk(f.dir())
	}
}
