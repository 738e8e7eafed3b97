package fault

// This file has the faults that make a disk of the target machine, f.target, fail, fill up or slow down. Some
// last for a random time: f.until gives their end, and f.undoAt repairs them then. The others make a single
// later call fail. Their first random number says which of the next calls of that kind it is.
//
// Only the faults that delay calls add to the run's statistics here (f.count). The disk itself counts failed calls.

import (
	"time"

	"github.com/pawlbroker/pawl/sim/kernel"
)

// failSync makes an fsync fail. The second random number selects the sectors that are written all the same.
// Half of the time the page cache drops the others.
func failSync(f *occurrence) {
	f.disk().FailSync(1+f.rng.Int64N(4), f.rng.Uint64(), f.rng.IntN(2) == 0)
}

// fillAtSync makes an fsync fail for lack of space, as on a file system that allocates blocks late.
func fillAtSync(f *occurrence) { f.disk().FillSync(1+f.rng.Int64N(4), f.rng.Uint64()) }

func failRead(f *occurrence) { f.disk().FailRead(1 + f.rng.Int64N(10)) }

// failWrite makes a write fail after a random prefix of its bytes.
func failWrite(f *occurrence) { f.disk().FailWrite(1+f.rng.Int64N(10), f.rng.Uint64()) }

// failDirectoryCall makes a create, remove, rename or list call fail.
func failDirectoryCall(f *occurrence) { f.disk().FailName(1 + f.rng.Int64N(4)) }

// fillDisk leaves the disk less than 4,000 free bytes for a while. In a run with a disk reserve, it leaves
// the reserve free as well half the time.
func fillDisk(f *occurrence) {
	freeBytes := f.rng.Int64N(4000)
	duration := kernel.Between(f.rng, 50*time.Millisecond, 600*time.Millisecond)
	if reserve := f.cluster.Config.Cleanup.ReserveBytes; reserve > 0 && f.rng.IntN(2) == 0 {
		// Writes reach the reserve, and the node has time to react.
		freeBytes += reserve
		duration *= 6
	}
	f.target.DiskWasFull = true // allows the node to stop for lack of space
	f.disk().SetCapacity(f.disk().Used() + freeBytes)
	f.undoAt(f.until(duration), func() { f.disk().SetCapacity(-1) }) // -1 is unlimited
}

func remountReadOnly(f *occurrence) {
	f.disk().SetReadOnly(true)
	end := f.until(kernel.Skewed(f.rng, 50*time.Millisecond, 3*time.Second))
	f.undoAt(end, func() { f.disk().SetReadOnly(false) })
}

func exhaustDescriptors(f *occurrence) {
	f.disk().SetNoFiles(true)
	end := f.until(kernel.Skewed(f.rng, 50*time.Millisecond, 3*time.Second))
	f.undoAt(end, func() { f.disk().SetNoFiles(false) })
}

func slowDisk(f *occurrence) {
	f.count()
	f.target.DiskSlowUntil = f.until(kernel.Between(f.rng, 50*time.Millisecond, 500*time.Millisecond))
}

func hangDisk(f *occurrence) {
	f.count()
	f.target.DiskHungUntil = f.until(kernel.Skewed(f.rng, 100*time.Millisecond, 12*time.Second))
}
