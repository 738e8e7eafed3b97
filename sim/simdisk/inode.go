package simdisk

import (
	"maps"
	"math/bits"
	"math/rand/v2"
	"slices"
)

// inode is a file or a directory.
//
// A file's data is what the page cache holds. A sector of it is dirty if it was written since the last sync,
// and stale if a failed sync skipped it, so that no later sync writes it unless it is changed again. The
// on-disk contents of a sector are onDisk[sector] if that exists, otherwise zeros if the sector is dirty or
// stale, and otherwise the same as in data.
type inode struct {
	isDir          bool
	entries        map[string]*inode // a directory's entries as the running system sees them
	durableEntries map[string]*inode // a directory's entries that are synced

	data          []byte           // a file's contents as the running system sees them
	durableSize   int64            // the size as of the last sync
	unsyncedSizes []int64          // sizes since durableSize was set, oldest first
	onDisk        map[int64][]byte // on-disk contents of the sectors that differ from data
	dirty         bitset           // sectors that the next sync writes
	stale         bitset           // sectors that a failed sync marked clean
	broken        map[int64]bool   // sectors that cannot be read
	syncs         uint32           // number of syncs that wrote data
	lastSyncOf    []uint32         // by sector: the number of the sync that last wrote it
	links         int              // directory entries that name the file
	handles       int              // open descriptors
}

func newDir() *inode {
	return &inode{isDir: true, entries: map[string]*inode{}, durableEntries: map[string]*inode{}}
}

func (n *inode) sortedNames() []string { return slices.Sorted(maps.Keys(n.entries)) }

// totalBytes returns the total size of n and its descendants.
func (n *inode) totalBytes() int64 {
	total := int64(len(n.data))
	for _, child := range n.entries { //pawl:unordered sums
		total += child.totalBytes()
	}
	return total
}

// unsyncedBytes returns the number of unsynced bytes in n and its descendants.
func (n *inode) unsyncedBytes() int64 {
	total := (n.dirty.len() + n.stale.len()) * SectorSize
	for _, child := range n.entries { //pawl:unordered sums
		total += child.unsyncedBytes()
	}
	return total
}

// closeAll drops all open handles when the process ends.
func (n *inode) closeAll() {
	n.handles = 0
	for _, child := range n.entries { //pawl:unordered each is independent
		child.closeAll()
	}
}

func sectorOf(pos int64) int64 { return pos / SectorSize }

// sectorCount returns the number of sectors that size bytes occupy.
func sectorCount(size int64) int64 { return (size + SectorSize - 1) / SectorSize }

// markDirty marks sectors [from, end) as dirty, and saves their on-disk contents.
func (n *inode) markDirty(from, end int64) {
	for s := from; s < end; s++ {
		if n.dirty.has(s) {
			continue
		}
		// Only a clean, durable sector has the same contents on disk as in data.
		if !n.stale.has(s) && s < sectorCount(n.durableSize) && n.onDisk[s] == nil {
			n.saveOnDisk(s)
		}
		n.stale.clear(s)
		n.dirty.set(s)
		delete(n.broken, s) // rewriting repairs an unreadable sector
	}
}

// saveOnDisk saves the current contents of a sector as its on-disk contents.
func (n *inode) saveOnDisk(sector int64) {
	if n.onDisk == nil {
		n.onDisk = map[int64][]byte{}
	}
	contents := make([]byte, SectorSize)
	if at := sector * SectorSize; at < int64(len(n.data)) {
		copy(contents, n.data[at:])
	}
	n.onDisk[sector] = contents
}

// write changes the page cache. at must not be beyond the end of the file.
func (n *inode) write(p []byte, at int64) {
	end := at + int64(len(p))
	if len(p) == 0 {
		return
	}
	n.markDirty(sectorOf(at), sectorCount(end))
	if end > int64(len(n.data)) {
		if end > int64(cap(n.data)) { // append would grow a large file by only a quarter
			n.data = append(make([]byte, 0, max(end, 2*at)), n.data[:at]...)
		}
		n.data = append(n.data[:at], p...)
		n.unsyncedSizes = append(n.unsyncedSizes, end)
		return
	}
	copy(n.data[at:], p)
}

func (n *inode) truncate(size int64) {
	if size == int64(len(n.data)) {
		return
	}
	// Save the truncated sectors: they reappear if a crash loses the truncation.
	n.markDirty(sectorOf(size), sectorCount(int64(len(n.data))))
	n.data = n.data[:size]
	n.unsyncedSizes = append(n.unsyncedSizes, size)
}

// sync makes all sectors durable except the stale ones. It returns the number of bytes
// written.
func (n *inode) sync() int64 {
	written := int64(0)
	end := sectorCount(int64(len(n.data)))
	if int64(len(n.lastSyncOf)) < end {
		n.lastSyncOf = append(n.lastSyncOf, make([]uint32, end-int64(len(n.lastSyncOf)))...)
	}
	if !n.dirty.empty() {
		n.syncs++
	}
	n.dirty.each(func(s int64) {
		delete(n.onDisk, s)
		if s < end { // sectors beyond the end were truncated
			written += SectorSize
			n.lastSyncOf[s] = n.syncs
		}
	})
	n.dirty.reset()
	n.syncSize()
	return written
}

// syncSize makes the current size durable, and forgets the sectors beyond it.
func (n *inode) syncSize() {
	n.durableSize = int64(len(n.data))
	n.unsyncedSizes = n.unsyncedSizes[:0]
	end := sectorCount(n.durableSize)
	maps.DeleteFunc(n.onDisk, func(s int64, _ []byte) bool { return s >= end })
	n.stale.truncate(end)
}

// failSync writes a random subset of the dirty sectors and marks the others as stale. If evict is set, the
// stale sectors revert to their on-disk contents in data too. Half the time the size becomes durable.
func (n *inode) failSync(rng *rand.Rand, evict bool) {
	n.dirty.each(func(s int64) {
		if rng.IntN(2) == 0 {
			delete(n.onDisk, s)
			return
		}
		n.stale.set(s)
		if at := s * SectorSize; evict && at < int64(len(n.data)) {
			end := min(at+SectorSize, int64(len(n.data)))
			clear(n.data[at:end])
			copy(n.data[at:end], n.onDisk[s])
		}
	})
	n.dirty.reset()
	if rng.IntN(2) == 0 {
		n.syncSize()
	}
}

// afterCrash returns the state of n and its descendants after a crash. n must not be used
// afterwards.
func (n *inode) afterCrash(rng *rand.Rand) *inode {
	if n.isDir {
		after := newDir()
		for _, name := range slices.Sorted(maps.Keys(n.durableEntries)) {
			child := n.durableEntries[name].afterCrash(rng)
			after.entries[name], after.durableEntries[name] = child, child
		}
		return after
	}
	after := &inode{links: 1, broken: n.broken, syncs: n.syncs, lastSyncOf: n.lastSyncOf}
	// A file without unsynced changes survives as it is.
	if len(n.unsyncedSizes) == 0 && n.dirty.empty() && n.stale.empty() {
		after.data = n.data
		after.durableSize = int64(len(n.data))
		return after
	}
	size := n.sizeAfterCrash(rng)
	data := n.data
	// The crash may undo a truncation. Grow the buffer, so that the old sectors can be put back.
	for int64(len(data)) < size {
		data = append(data, make([]byte, size-int64(len(data)))...)
	}
	// revert sets a sector back to its on-disk contents.
	revert := func(s int64) {
		at := s * SectorSize
		end := min(at+SectorSize, int64(len(data)))
		if at >= end {
			return
		}
		clear(data[at:end])
		copy(data[at:end], n.onDisk[s])
	}
	// Stale sectors are always lost. A dirty one is lost half the time, and otherwise sometimes keeps only
	// the appends up to an earlier size of the file.
	n.stale.each(revert)
	n.dirty.each(func(s int64) {
		switch {
		case rng.IntN(2) == 0:
			revert(s)
		case len(n.unsyncedSizes) > 0 && rng.IntN(4) == 0:
			n.revertToSize(s, n.unsyncedSizes[rng.IntN(len(n.unsyncedSizes))], data)
		}
	})
	after.data = data[:size:size]
	after.durableSize = size
	return after
}

// sizeAfterCrash chooses one of the file sizes that a crash may leave, with equal probability: the synced
// size, the current one, any size since the sync, or a sector boundary that the file grew past.
func (n *inode) sizeAfterCrash(rng *rand.Rand) int64 {
	current := int64(len(n.data))
	if len(n.unsyncedSizes) == 0 {
		return current
	}
	switch rng.IntN(4) {
	case 0:
		return n.durableSize
	case 1:
		return current
	case 2:
		return n.unsyncedSizes[rng.IntN(len(n.unsyncedSizes))]
	}
	if grown := sectorCount(current) - sectorCount(n.durableSize); grown > 0 {
		return min(current, (sectorCount(n.durableSize)+rng.Int64N(grown+1))*SectorSize)
	}
	return current
}

// revertToSize reverts sector s to its state when the growing file had the given size, by
// zeroing the rest. It does nothing if that would erase durable bytes.
func (n *inode) revertToSize(s, size int64, data []byte) {
	at := s * SectorSize
	end := min(at+SectorSize, int64(len(data)))
	if size > at && size < end && n.durableSize <= size {
		clear(data[size:end])
	}
}

// bitset is a set of small non-negative integers.
type bitset []uint64

func (b bitset) has(i int64) bool {
	w := i / 64
	return w < int64(len(b)) && b[w]&(1<<(i%64)) != 0
}

func (b *bitset) set(i int64) {
	for i/64 >= int64(len(*b)) {
		*b = append(*b, 0)
	}
	(*b)[i/64] |= 1 << (i % 64)
}

func (b bitset) clear(i int64) {
	if w := i / 64; w < int64(len(b)) {
		b[w] &^= 1 << (i % 64)
	}
}

// truncate removes all members that are at least i.
func (b bitset) truncate(i int64) {
	for w := i / 64; w < int64(len(b)); w++ {
		if w == i/64 {
			b[w] &= 1<<(i%64) - 1
		} else {
			b[w] = 0
		}
	}
}

func (b *bitset) reset() {
	clear(*b)
	*b = (*b)[:0]
}

func (b bitset) empty() bool {
	for _, w := range b {
		if w != 0 {
			return false
		}
	}
	return true
}

func (b bitset) len() int64 {
	n := 0
	for _, w := range b {
		n += bits.OnesCount64(w)
	}
	return int64(n)
}

// each calls f with every member in ascending order.
func (b bitset) each(f func(i int64)) {
	for w, word := range b {
		for word != 0 {
			f(int64(w)*64 + int64(bits.TrailingZeros64(word)))
			word &= word - 1
		}
	}
}
