package fault

// This file has the faults that destroy durable data on the target's disk.

import (
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// corrupt implements four faults: BitRot flips a bit, BadSector makes a sector unreadable, LostWrite zeroes
// one, and StrayWrite overwrites one with a sector of another file. It picks a random synced position in a
// random file on a disk of the target machine, f.target. It does nothing if that position turns out to be
// unsuitable.
func corrupt(f *occurrence) {
	rng := f.rng
	disk := f.disk()
	files := disk.Files()
	if len(files) == 0 {
		return
	}
	file := drawFileToCorrupt(rng, files)
	if file.Synced == 0 {
		return
	}
	pos := rng.Int64N(file.Synced)
	// A node cannot tell corruption in the last synced write of its journal from a torn write, so it
	// silently drops that write. That loses acknowledged data, so inject it only if the cluster promises to
	// restore the data from other nodes.
	inLastJournalWrite := strings.HasSuffix(file.Name, ".journal") && !disk.SyncedBeforeLast(file.Name, pos)
	if inLastJournalWrite && !(f.cluster.HealsFiles() && f.corruptionIsTolerated()) {
		return
	}

	kind := f.planned().Kind
	applied := false
	switch kind {
	case swarm.BitRot:
		applied = disk.FlipBit(file.Name, pos, uint(rng.IntN(8)))
	case swarm.BadSector:
		applied = disk.BreakSector(file.Name, pos)
	case swarm.LostWrite:
		applied = disk.LoseWrite(file.Name, pos)
	case swarm.StrayWrite:
		// The source is another type of file, because a whole batch of another log at the
		// same offset cannot be detected.
		source := files[rng.IntN(len(files))]
		if source.Synced > 0 && path.Ext(source.Name) != path.Ext(file.Name) {
			applied = disk.MisdirectWrite(file.Name, pos, source.Name, rng.Int64N(source.Synced))
		}
	}
	if !applied {
		return
	}

	// The disk counts the faults that change bytes, but a broken sector only when a read fails.
	f.target.Corrupted = true
	f.cluster.Check.FileCorrupted(f.target.Index, file.Name)
	if kind == swarm.BadSector {
		f.count()
	} else {
		f.cluster.Check.FileChanged(f.target.Index, file.Name)
	}
	f.cluster.Kernel.Trace.Line("fault", kind.String()+" in "+file.Name)
}

func drawFileToCorrupt(rng *rand.Rand, files []simdisk.FileInfo) simdisk.FileInfo {
	file := files[rng.IntN(len(files))]
	// Prefer the clean-shutdown marker half the time. It exists only between two processes, and would
	// otherwise rarely be hit.
	marker := slices.IndexFunc(files, func(info simdisk.FileInfo) bool { return info.Name == "clean" })
	if marker >= 0 && rng.IntN(2) == 0 {
		file = files[marker]
	}
	return file
}

// wipe replaces the target's disks with empty ones, unless it holds the last copy of a partition.
func wipe(f *occurrence) {
	if !f.target.HoldsLastCopy() {
		f.count()
		f.target.ReplaceAllDisks()
	}
}
