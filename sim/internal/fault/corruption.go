package fault

// This file has the faults that destroy durable data on the target's disk.

import (
	"path"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// corrupt implements four faults: BitRot flips a bit, BadSector makes a sector unreadable, LostWrite zeroes
// one, and StrayWrite overwrites one with a sector of another file. It picks a random synced position in a
// random file on a disk of the target machine, f.m. It does nothing if that position turns out to be
// unsuitable.
func corrupt(f *occurrence) {
	disk, rng, files := f.disk(), f.rng, f.disk().Files()
	if len(files) == 0 {
		return
	}
	file := files[rng.IntN(len(files))]
	// Prefer the clean-shutdown marker half the time. It exists only between two processes, and would
	// otherwise rarely be hit.
	if i := slices.IndexFunc(files, func(f simdisk.FileInfo) bool { return f.Name == "clean" }); i >= 0 && rng.IntN(2) == 0 {
		file = files[i]
	}
	if file.Synced == 0 {
		return
	}
	pos := rng.Int64N(file.Synced)
	// A node cannot tell corruption in the last synced write of its journal from a torn write, so it
	// silently drops that write. That loses acknowledged data, so inject it only if the cluster promises to
	// restore the data from other nodes.
	lastGroup := strings.HasSuffix(file.Name, ".journal") && !disk.Followed(file.Name, pos)
	if lastGroup && !(f.c.HealsFiles() && f.tolerated()) {
		return
	}
	kind, done := f.planned().Kind, false
	switch kind {
	case swarm.BitRot:
		done = disk.FlipBit(file.Name, pos, uint(rng.IntN(8)))
	case swarm.BadSector:
		done = disk.BreakSector(file.Name, pos)
	case swarm.LostWrite:
		done = disk.LoseWrite(file.Name, pos)
	case swarm.StrayWrite:
		// The source is another type of file, because a whole batch of another log at the
		// same offset cannot be detected.
		if source := files[rng.IntN(len(files))]; source.Synced > 0 && path.Ext(source.Name) != path.Ext(file.Name) {
			done = disk.Stray(file.Name, pos, source.Name, rng.Int64N(source.Synced))
		}
	}
	if !done {
		return
	}
	// Tell the checkers that corruption is now to be expected. The disk counts changed bytes itself. It
	// counts a broken sector only when a read fails, so breaking one is counted here.
	f.m.Corrupted, f.c.Check.Rotten = true, true
	if kind == swarm.BadSector {
		f.count()
	} else {
		f.c.Check.Changed = append(f.c.Check.Changed, file.Name)
	}
	f.c.Kernel.Trace.Say("fault", kind.String()+" in "+file.Name)
}

// wipe replaces the target's disks with empty ones, unless it holds the last copy of a partition.
func wipe(f *occurrence) {
	if !f.m.HoldsLastCopy() {
		f.count()
		f.m.ReplaceDisk()
	}
}
