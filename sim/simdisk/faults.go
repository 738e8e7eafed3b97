package simdisk

import (
	"bytes"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/pawlbroker/pawl/sim/internal/digest"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Fault is a kind of disk fault that Hits counts.
type Fault uint8

const (
	PowerCut     Fault = iota // scheduled by CutPowerAt
	ReadError                 // EIO
	WriteError                // EIO after a partial write
	SyncError                 // EIO; the unwritten pages are marked clean
	NoSpace                   // a write or a new directory entry did not fit
	BitFlip                   // a durable bit changed
	BrokenSector              // a read hit an unreadable sector
	NameError                 // EIO from a directory operation
	ReadOnly                  // EROFS
	NoFiles                   // EMFILE
	FullSync                  // a sync failed for lack of space
	LostWrite                 // a durable sector was never written
	StrayWrite                // a durable sector was overwritten with another

	// Faults is the number of fault kinds.
	Faults
)

var faultNames = [Faults]string{
	"power cut", "read error", "write error", "sync error", "no space", "bit flip", "broken sector",
	"name error", "read-only", "too many files", "full at a sync", "lost write", "stray write",
}

// String returns the fault's name.
func (f Fault) String() string { return faultNames[f] }

// Hits returns the number of times that f has occurred, including before restarts.
func (d *Disk) Hits(f Fault) int64 { return d.hits[f] }

// CutPowerAt schedules a power cut at the nth call from now, counting from 0. An interrupted write leaves a
// prefix. seed is a random number that determines the length of that prefix and the order of SyncFiles. A
// negative n cancels the power cut.
func (d *Disk) CutPowerAt(n int64, seed uint64) { d.callsUntilPowerCut, d.powerCutSeed = n, seed }

// FailRead makes the nth read from now fail, counting from 1.
func (d *Disk) FailRead(n int64) { d.faults[ReadError] = countdown{callsLeft: n} }

// FailWrite makes the nth write from now fail, counting from 1. seed determines the length
// of the prefix that is written.
func (d *Disk) FailWrite(n int64, seed uint64) {
	d.faults[WriteError] = countdown{callsLeft: n, seed: seed}
}

// FillAt makes the disk full from the nth write from now, counting from 1, until
// SetCapacity is called.
func (d *Disk) FillAt(n int64) { d.faults[NoSpace] = countdown{callsLeft: n} }

// FailSync makes the nth Sync or SyncDir from now fail, counting from 1. seed determines
// which sectors are still written. If evict is set, the others are evicted from the page
// cache, so that reads return the old contents.
func (d *Disk) FailSync(n int64, seed uint64, evict bool) {
	d.faults[SyncError] = countdown{callsLeft: n, seed: seed, evict: evict}
}

// FillSync is like FailSync, but the error is a lack of space, as on file systems that do
// not reserve space at the time of a write.
func (d *Disk) FillSync(n int64, seed uint64) {
	d.faults[SyncError] = countdown{callsLeft: n, seed: seed, noSpace: true}
}

// FailName makes the nth create, remove, rename or list from now fail without effect,
// counting from 1.
func (d *Disk) FailName(n int64) { d.faults[NameError] = countdown{callsLeft: n} }

// SetReadOnly sets whether all modifications fail with EROFS. Syncs of earlier writes then
// fail too.
func (d *Disk) SetReadOnly(on bool) { d.readOnly = on }

// SetNoFiles sets whether opening a file fails with EMFILE.
func (d *Disk) SetNoFiles(on bool) { d.noFiles = on }

// Evictions returns the number of failed syncs that evicted pages, including before restarts.
func (d *Disk) Evictions() int64 { return d.evictions }

// FailedWriteBacks returns how many of the injected sync errors have hit a write-back instead of a sync.
func (d *Disk) FailedWriteBacks() int64 { return d.failedWriteBacks }

// ClearFaults cancels all scheduled faults, and undoes SetReadOnly and SetNoFiles.
func (d *Disk) ClearFaults() {
	d.callsUntilPowerCut = -1
	d.faults = [Faults]countdown{}
	d.readOnly, d.noFiles = false, false
}

// injectIfDue is like countDown, but also counts the fault in Hits.
func (d *Disk) injectIfDue(f Fault) bool {
	due := d.countDown(f)
	if due {
		d.hits[f]++
	}
	return due
}

// countDown counts one call towards fault f, and reports whether f is scheduled for this call.
func (d *Disk) countDown(f Fault) bool {
	c := &d.faults[f]
	if c.callsLeft == 0 {
		return false
	}
	c.callsLeft--
	return c.callsLeft == 0
}

// newSectorRand returns the generator that selects the sectors that a failed sync still writes.
func newSectorRand(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 1)) }

// SetCapacity limits the total size of all files. A negative value means no limit. The
// limit may be below the current usage.
func (d *Disk) SetCapacity(bytes int64) { d.capacity = bytes }

// Used returns the total size of the files that are linked or open.
func (d *Disk) Used() int64 { return d.used }

// checkEntrySpace fails if the disk is too full for a new directory entry.
func (d *Disk) checkEntrySpace(op, name string) error {
	if d.capacity < 0 || d.used+SectorSize <= d.capacity {
		return nil
	}
	d.hits[NoSpace]++
	return pathError(op, name, vfs.ErrNoSpace)
}

// Image returns a digest of all names and contents, as the running system sees them.
func (d *Disk) Image() digest.Digest {
	var sum digest.Digest
	d.root.addToDigest(&sum)
	return sum
}

func (n *inode) addToDigest(sum *digest.Digest) {
	if !n.isDir {
		sum.Bytes(n.data)
		return
	}
	sum.Word(uint64(len(n.entries)))
	for _, name := range n.sortedNames() {
		sum.String(name)
		n.entries[name].addToDigest(sum)
	}
}

// FileInfo describes a file.
type FileInfo struct {
	Name   string
	Size   int64
	Synced int64 // the size that is guaranteed to survive a crash
}

// Files lists every file, sorted by name.
func (d *Disk) Files() []FileInfo {
	var out []FileInfo
	var walk func(prefix string, n *inode)
	walk = func(prefix string, n *inode) {
		for _, base := range n.sortedNames() {
			child, name := n.entries[base], path.Join(prefix, base)
			if child.isDir {
				walk(name, child)
				continue
			}
			out = append(out, FileInfo{name, int64(len(child.data)), child.durableSize})
		}
	}
	walk("", d.root)
	slices.SortFunc(out, func(a, b FileInfo) int { //pawl:total-order names are unique
		return strings.Compare(a.Name, b.Name)
	})
	return out
}

// fileIfDurable returns the file if the byte at pos is durable and has no pending overwrite, and nil otherwise. Its
// sector must be neither dirty nor stale (left unwritten by a failed sync).
func (d *Disk) fileIfDurable(name string, pos int64) *inode {
	n := d.find(name)
	if n == nil || n.isDir || pos < 0 || pos >= int64(len(n.data)) || pos >= n.durableSize {
		return nil
	}
	if s := sectorOf(pos); n.dirty.has(s) || n.stale.has(s) {
		return nil
	}
	return n
}

// FlipBit flips a durable bit, on disk and in the page cache. It does nothing and returns
// false if the byte is not durable or has a pending overwrite.
func (d *Disk) FlipBit(name string, pos int64, bit uint) bool {
	n := d.fileIfDurable(name, pos)
	if n == nil {
		return false
	}
	n.data[pos] ^= 1 << (bit % 8)
	d.hits[BitFlip]++
	return true
}

// BreakSector makes the sector at pos unreadable until it is rewritten. It returns false
// under the same conditions as FlipBit.
func (d *Disk) BreakSector(name string, pos int64) bool {
	n := d.fileIfDurable(name, pos)
	if n == nil {
		return false
	}
	if n.broken == nil {
		n.broken = map[int64]bool{}
	}
	n.broken[sectorOf(pos)] = true
	return true
}

// LoseWrite zeroes the sector at pos, as if the drive had never written it. It returns
// false under the same conditions as FlipBit, or if the sector is unchanged.
func (d *Disk) LoseWrite(name string, pos int64) bool {
	return d.overwrite(LostWrite, name, pos, make([]byte, SectorSize))
}

// MisdirectWrite simulates a misdirected write: it copies the sector at fromPos of file from
// over the sector at pos of file name. It returns false under the same conditions as
// LoseWrite.
func (d *Disk) MisdirectWrite(name string, pos int64, from string, fromPos int64) bool {
	n := d.fileIfDurable(from, fromPos)
	if n == nil {
		return false
	}
	sector := make([]byte, SectorSize)
	copy(sector, n.data[sectorOf(fromPos)*SectorSize:])
	return d.overwrite(StrayWrite, name, pos, sector)
}

// overwrite replaces a durable sector, and reports whether its contents changed.
func (d *Disk) overwrite(f Fault, name string, pos int64, sector []byte) bool {
	n := d.fileIfDurable(name, pos)
	if n == nil {
		return false
	}
	current := n.data[sectorOf(pos)*SectorSize:]
	current = current[:min(len(current), SectorSize)]
	if bytes.Equal(current, sector[:len(current)]) {
		return false
	}
	copy(current, sector)
	d.hits[f]++
	return true
}

// checkMutable fails if the disk is read-only or a NameError is due.
func (d *Disk) checkMutable(op, name string) error {
	if d.readOnly {
		d.hits[ReadOnly]++
		return pathError(op, name, errReadOnly)
	}
	if d.injectIfDue(NameError) {
		return pathError(op, name, ErrIO)
	}
	return nil
}

// checkOpenable fails if no more files can be opened.
func (d *Disk) checkOpenable(op, name string) error {
	if d.noFiles {
		return d.tooManyFiles(op, name)
	}
	return d.checkOpenLimit(op, name)
}

func (d *Disk) tooManyFiles(op, name string) error {
	d.hits[NoFiles]++
	return pathError(op, name, errnoError{syscall.EMFILE, "too many open files"})
}

// SyncedBeforeLast reports whether the byte at pos was already durable before the file's last sync
// of new data. Corruption of the data of that last sync is indistinguishable from a torn
// write.
func (d *Disk) SyncedBeforeLast(name string, pos int64) bool {
	n := d.fileIfDurable(name, pos)
	s := sectorOf(pos)
	return n != nil && s < int64(len(n.lastSyncOf)) && n.lastSyncOf[s] < n.syncs
}

// Peek reads a file without counting as a call, and works on a crashed disk
// too. It is for checkers.
func (d *Disk) Peek(name string) ([]byte, bool) {
	n := d.find(name)
	if n == nil || n.isDir {
		return nil, false
	}
	return n.data, true
}
