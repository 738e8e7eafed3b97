package sim

import (
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// strikeDisk does what happens to disks and file systems, and says whether the fault is
// one of these.
func (f *faults) strikeDisk(kind swarm.Fault, m *machine, rng *rand.Rand) bool {
	w, disk := f.w, m.disk
	switch kind {
	case swarm.SyncError:
		disk.FailSync(1+rng.Int64N(4), rng.Uint64(), rng.IntN(2) == 0)
	case swarm.SyncFull:
		disk.FillSync(1+rng.Int64N(4), rng.Uint64())
	case swarm.ReadError:
		disk.FailRead(1 + rng.Int64N(10))
	case swarm.WriteError:
		disk.FailWrite(1+rng.Int64N(10), rng.Uint64())
	case swarm.NameError:
		disk.FailName(1 + rng.Int64N(4))
	case swarm.DiskFull:
		m.wasFull = true
		free, d := rng.Int64N(4000), kernel.Between(rng, 50*time.Millisecond, 600*time.Millisecond)
		if reserve := w.cfg.Cleanup.ReserveBytes; reserve > 0 && rng.IntN(2) == 0 {
			free, d = free+reserve, 6*d // writes reach the reserve, and the node has time to react
		}
		disk.SetCapacity(disk.Used() + free)
		f.last(f.until(d), func() { m.disk.SetCapacity(-1) })
	case swarm.ReadOnly:
		disk.SetReadOnly(true)
		f.last(f.until(kernel.Skewed(rng, 50*time.Millisecond, 3*time.Second)), func() { m.disk.SetReadOnly(false) })
	case swarm.NoFiles:
		disk.SetNoFiles(true)
		f.last(f.until(kernel.Skewed(rng, 50*time.Millisecond, 3*time.Second)), func() { m.disk.SetNoFiles(false) })
	case swarm.SlowDisk:
		w.count(happened[kind])
		m.slowUntil = f.until(kernel.Between(rng, 50*time.Millisecond, 500*time.Millisecond))
	case swarm.HungDisk:
		w.count(happened[kind])
		m.hungUntil = f.until(kernel.Skewed(rng, 100*time.Millisecond, 12*time.Second))
	case swarm.BitRot, swarm.BadSector, swarm.LostWrite, swarm.StrayWrite:
		f.spoil(kind, m, rng)
	case swarm.Wipe:
		f.wipe(m)
	default:
		return false
	}
	return true
}

// spoil damages durable bytes, of any file.
func (f *faults) spoil(kind swarm.Fault, m *machine, rng *rand.Rand) {
	files := m.disk.Files()
	if len(files) == 0 {
		return
	}
	file := files[rng.IntN(len(files))]
	if i := slices.IndexFunc(files, func(f simdisk.FileInfo) bool { return f.Name == "clean" }); i >= 0 && rng.IntN(2) == 0 {
		file = files[i] // it is there only between two processes
	}
	if file.Synced == 0 {
		return
	}
	pos := rng.Int64N(file.Synced)
	if strings.HasSuffix(file.Name, ".journal") && !m.disk.Followed(file.Name, pos) {
		return // a journal's last group: damaged and torn look the same
	}
	done := false
	switch kind {
	case swarm.BitRot:
		done = m.disk.FlipBit(file.Name, pos, uint(rng.IntN(8)))
	case swarm.BadSector:
		done = m.disk.BreakSector(file.Name, pos)
	case swarm.LostWrite:
		done = m.disk.LoseWrite(file.Name, pos)
	case swarm.StrayWrite:
		// A whole batch of another log, put where one of the same offset was, is not to be told
		// from it, so the other file is of another kind.
		if other := files[rng.IntN(len(files))]; other.Synced > 0 && path.Ext(other.Name) != path.Ext(file.Name) {
			done = m.disk.Stray(file.Name, pos, other.Name, rng.Int64N(other.Synced))
		}
	}
	if done {
		m.spoiled, f.w.check.Rotten = true, true
		if kind == swarm.BadSector {
			f.w.count("broken sector")
		} else {
			f.w.check.Changed = append(f.w.check.Changed, file.Name)
		}
		if t := &f.w.k.Trace; t.Wanted() {
			t.Say("fault", kind.String()+" in "+file.Name)
		}
	}
}

// wipe takes a machine's disk away, unless it alone has everything of a partition.
func (f *faults) wipe(m *machine) {
	if f.w.alone(m) {
		return
	}
	f.w.count(happened[swarm.Wipe])
	m.replaceDisk()
}
