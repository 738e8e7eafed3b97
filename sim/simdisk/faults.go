package simdisk

import (
	"bytes"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/pawlbroker/pawl/sim/digest"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Fault is a way to fail. Hits counts each.
type Fault uint8

const (
	PowerCut     Fault = iota // the fuse struck
	ReadError                 // EIO
	WriteError                // EIO after a part of the write
	SyncError                 // EIO, and what was not written is marked clean
	NoSpace                   // a write or a new name did not fit
	BitFlip                   // a durable bit changed
	BrokenSector              // a read met a sector that cannot be read
	NameError                 // EIO from a call that is about names
	ReadOnly                  // something was to be changed while that was not possible
	NoFiles                   // a file was to be opened while there were too many
	FullSync                  // a sync found no space
	LostWrite                 // a durable sector was never written
	StrayWrite                // a durable sector was overwritten with another

	// Faults is how many there are.
	Faults
)

var faultNames = [Faults]string{
	"power cut", "read error", "write error", "sync error", "no space", "bit flip", "broken sector",
	"name error", "read-only", "too many files", "full at a sync", "lost write", "stray write",
}

// String is the fault in words.
func (f Fault) String() string { return faultNames[f] }

// Hits is how often f has happened, over all lives of the disk.
func (d *Disk) Hits(f Fault) int64 { return d.hits[f] }

// SetFuse makes the power go at the n-th call from here; the next is number 0.
// A write that is struck leaves a prefix, of a length that tear chooses; tear
// also orders SyncFiles. A negative n takes the fuse out.
func (d *Disk) SetFuse(n int64, tear uint64) { d.fuse, d.tear = n, tear }

// FailRead makes the n-th read from here fail; the next is number 1.
func (d *Disk) FailRead(n int64) { d.faults[ReadError] = countdown{left: n} }

// FailWrite makes the n-th write from here fail, after a prefix whose length
// tear chooses; the next is number 1.
func (d *Disk) FailWrite(n int64, tear uint64) { d.faults[WriteError] = countdown{left: n, tear: tear} }

// FillAt makes the disk full from the n-th write from here on, until SetCapacity; the next is
// number 1.
func (d *Disk) FillAt(n int64) { d.faults[NoSpace] = countdown{left: n} }

// FailSync makes the n-th Sync or SyncDir from here fail; the next is number 1.
// tear chooses what it wrote nevertheless. If drop, the page cache forgets the
// rest, and reads give what the disk has.
func (d *Disk) FailSync(n int64, tear uint64, drop bool) {
	d.faults[SyncError] = countdown{left: n, tear: tear, drop: drop}
}

// FillSync is FailSync, but the disk is found to be full, as it is by file systems
// that reserve nothing when a file is written.
func (d *Disk) FillSync(n int64, tear uint64) {
	d.faults[SyncError] = countdown{left: n, tear: tear, full: true}
}

// FailName makes the n-th call from here fail that creates, removes, renames or lists;
// the next is number 1. Nothing comes of it.
func (d *Disk) FailName(n int64) { d.faults[NameError] = countdown{left: n} }

// SetReadOnly makes everything fail that would change a file or a name, with EROFS, or
// possible again. What was written before and not synced cannot be synced either.
func (d *Disk) SetReadOnly(on bool) { d.readOnly = on }

// SetNoFiles makes every opening of a file fail, with EMFILE, or possible again.
func (d *Disk) SetNoFiles(on bool) { d.noFiles = on }

// Drops is how often a file's failed sync made the page cache forget, over all
// lives of the disk.
func (d *Disk) Drops() int64 { return d.drops }

// Calm takes out the fuse and every fault that waits.
func (d *Disk) Calm() {
	d.fuse = -1
	d.faults = [Faults]countdown{}
	d.readOnly, d.noFiles = false, false
}

// strike counts a call of one kind, and says whether it fails.
func (d *Disk) strike(f Fault) bool {
	due := d.due(f)
	if due {
		d.hits[f]++
	}
	return due
}

// due counts a call of one kind, and says whether it is the one that was waited for.
func (d *Disk) due(f Fault) bool {
	c := &d.faults[f]
	if c.left == 0 {
		return false
	}
	c.left--
	return c.left == 0
}

func newTear(tear uint64) *rand.Rand { return rand.New(rand.NewPCG(tear, 1)) }

// SetCapacity limits the bytes in files; negative is no limit. It may be below
// what is used.
func (d *Disk) SetCapacity(bytes int64) { d.capacity = bytes }

// Used is how many bytes files hold that have a name or are open.
func (d *Disk) Used() int64 { return d.used }

// roomForName fails if the disk is so full that not even a directory can grow.
func (d *Disk) roomForName(op, name string) error {
	if d.capacity < 0 || d.used+SectorSize <= d.capacity {
		return nil
	}
	d.hits[NoSpace]++
	return pathError(op, name, vfs.ErrNoSpace)
}

// Image is a digest of every name and every byte, as the running system sees them.
func (d *Disk) Image() digest.Digest {
	var sum digest.Digest
	d.root.image(&sum)
	return sum
}

func (n *inode) image(sum *digest.Digest) {
	if !n.dir {
		sum.Bytes(n.data)
		return
	}
	sum.Word(uint64(len(n.entries)))
	for _, name := range n.sorted() {
		sum.String(name)
		n.entries[name].image(sum)
	}
}

// FileInfo describes a file.
type FileInfo struct {
	Name   string
	Size   int64
	Synced int64 // the size a crash keeps for sure
}

// Files lists every file, sorted by name.
func (d *Disk) Files() []FileInfo {
	var out []FileInfo
	var walk func(prefix string, n *inode)
	walk = func(prefix string, n *inode) {
		for _, base := range n.sorted() {
			child, name := n.entries[base], path.Join(prefix, base)
			if child.dir {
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

// clean returns the file if the byte at pos is durable and nothing newer waits
// to be written over it.
func (d *Disk) clean(name string, pos int64) *inode {
	n := d.find(name)
	if n == nil || n.dir || pos < 0 || pos >= int64(len(n.data)) || pos >= n.durableSize {
		return nil
	}
	if s := sectorOf(pos); n.dirty.has(s) || n.stale.has(s) {
		return nil
	}
	return n
}

// FlipBit changes a durable bit, and the page cache with it, and says whether
// it did: it leaves alone what is not durable or about to be written over.
func (d *Disk) FlipBit(name string, pos int64, bit uint) bool {
	n := d.clean(name, pos)
	if n == nil {
		return false
	}
	n.data[pos] ^= 1 << (bit % 8)
	d.hits[BitFlip]++
	return true
}

// BreakSector makes the sector at pos unreadable until it is written again, and
// says whether it did, by the rule of FlipBit.
func (d *Disk) BreakSector(name string, pos int64) bool {
	n := d.clean(name, pos)
	if n == nil {
		return false
	}
	if n.broken == nil {
		n.broken = map[int64]bool{}
	}
	n.broken[sectorOf(pos)] = true
	return true
}

// LoseWrite leaves zeros where the sector at pos is, as if the drive had never written
// it, and says whether it did, by the rule of FlipBit.
func (d *Disk) LoseWrite(name string, pos int64) bool {
	return d.overwrite(LostWrite, name, pos, make([]byte, SectorSize))
}

// Stray puts what is in one sector in the place of another, as if the drive had written
// it there, and says whether it did, by the rule of FlipBit.
func (d *Disk) Stray(name string, pos int64, from string, at int64) bool {
	n := d.clean(from, at)
	if n == nil {
		return false
	}
	sector := make([]byte, SectorSize)
	copy(sector, n.data[sectorOf(at)*SectorSize:])
	return d.overwrite(StrayWrite, name, pos, sector)
}

// overwrite changes a durable sector, and says whether that made a difference.
func (d *Disk) overwrite(f Fault, name string, pos int64, sector []byte) bool {
	n := d.clean(name, pos)
	if n == nil {
		return false
	}
	there := n.data[sectorOf(pos)*SectorSize:]
	there = there[:min(len(there), SectorSize)]
	if bytes.Equal(there, sector[:len(there)]) {
		return false
	}
	copy(there, sector)
	d.hits[f]++
	return true
}

// changeable fails if nothing can be changed, or if this call is to fail.
func (d *Disk) changeable(op, name string) error {
	switch {
	case d.readOnly:
		d.hits[ReadOnly]++
		return pathError(op, name, errReadOnly)
	case d.strike(NameError):
		return pathError(op, name, ErrIO)
	}
	return nil
}

// openable fails if no more files can be opened.
func (d *Disk) openable(op, name string) error {
	if d.noFiles {
		return d.tooManyFiles(op, name)
	}
	return d.belowLimit(op, name)
}

func (d *Disk) tooManyFiles(op, name string) error {
	d.hits[NoFiles]++
	return pathError(op, name, failure{syscall.EMFILE, "too many open files"})
}

// Followed says whether the byte at pos was durable before the file was last
// synced with something new in it. What came with the last sync cannot be told,
// once it has changed, from what a crash has torn.
func (d *Disk) Followed(name string, pos int64) bool {
	n := d.clean(name, pos)
	s := sectorOf(pos)
	return n != nil && s < int64(len(n.synced)) && n.synced[s] < n.syncs
}

// Peek reads a file without counting as a call, and works on a crashed disk
// too. It is for checkers.
func (d *Disk) Peek(name string) ([]byte, bool) {
	n := d.find(name)
	if n == nil || n.dir {
		return nil, false
	}
	return n.data, true
}
