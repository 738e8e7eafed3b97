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
// on-disk contents of a sector are old[sector] if that exists, otherwise zeros if the sector is dirty or
// stale, and otherwise the same as in data.
type inode struct {
	dir     bool
	entries map[string]*inode // a directory's entries as the running system sees them
	durable map[string]*inode // a directory's entries that are synced

	data        []byte           // a file's contents as the running system sees them
	durableSize int64            // the size as of the last sync
	sizes       []int64          // sizes since durableSize was set, oldest first
	old         map[int64][]byte // on-disk contents of the sectors that differ from data
	dirty       bitset           // sectors that the next sync writes
	stale       bitset           // sectors that a failed sync marked clean
	broken      map[int64]bool   // sectors that cannot be read
	syncs       uint32           // number of syncs that wrote data
	synced      []uint32         // by sector: the number of the sync that last wrote it
	links       int              // directory entries that name the file
	handles     int              // open descriptors
}

func newDir() *inode {
	return &inode{dir: true, entries: map[string]*inode{}, durable: map[string]*inode{}}
}

func (n *inode) sorted() []string { return slices.Sorted(maps.Keys(n.entries)) }

// bytes returns the total size of n and its descendants.
func (n *inode) bytes() int64 {
	total := int64(len(n.data))
	for _, child := range n.entries { //pawl:unordered sums
		total += child.bytes()
	}
	return total
}

// pending returns the number of unsynced bytes in n and its descendants.
func (n *inode) pending() int64 {
	total := n.dirty.len() + n.stale.len()
	total *= SectorSize
	for _, child := range n.entries { //pawl:unordered sums
		total += child.pending()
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

// sectors returns the number of sectors that size bytes occupy.
func sectors(size int64) int64 { return (size + SectorSize - 1) / SectorSize }

// markDirty marks sectors [from, next) as dirty, and saves their on-disk contents.
func (n *inode) markDirty(from, next int64) {
	for s := from; s < next; s++ {
		if n.dirty.has(s) {
			continue
		}
		// Only a clean, durable sector has the same contents on disk as in data.
		if !n.stale.has(s) && s < sectors(n.durableSize) && n.old[s] == nil {
			n.keepOld(s)
		}
		n.stale.clear(s)
		n.dirty.set(s)
		delete(n.broken, s) // rewriting repairs an unreadable sector
	}
}

// keepOld saves the current contents of a sector as its on-disk contents.
func (n *inode) keepOld(s int64) {
	if n.old == nil {
		n.old = map[int64][]byte{}
	}
	was := make([]byte, SectorSize)
	if at := s * SectorSize; at < int64(len(n.data)) {
		copy(was, n.data[at:])
	}
	n.old[s] = was
}

// write changes the page cache. at must not be beyond the end of the file.
func (n *inode) write(p []byte, at int64) {
	next := at + int64(len(p))
	if len(p) == 0 {
		return
	}
	n.markDirty(sectorOf(at), sectors(next))
	if next > int64(len(n.data)) {
		n.data = append(n.data[:at], p...)
		n.sizes = append(n.sizes, next)
		return
	}
	copy(n.data[at:], p)
}

func (n *inode) truncate(size int64) {
	if size == int64(len(n.data)) {
		return
	}
	// Save the truncated sectors: they reappear if a crash loses the truncation.
	n.markDirty(sectorOf(size), sectors(int64(len(n.data))))
	n.data = n.data[:size]
	n.sizes = append(n.sizes, size)
}

// sync makes all sectors durable except the stale ones. It returns the number of bytes
// written.
func (n *inode) sync() int64 {
	written := int64(0)
	end := sectors(int64(len(n.data)))
	if int64(len(n.synced)) < end {
		n.synced = append(n.synced, make([]uint32, end-int64(len(n.synced)))...)
	}
	if !n.dirty.empty() {
		n.syncs++
	}
	n.dirty.each(func(s int64) {
		delete(n.old, s)
		if s < end { // sectors beyond the end were truncated
			written += SectorSize
			n.synced[s] = n.syncs
		}
	})
	n.dirty.reset()
	n.syncSize()
	return written
}

// syncSize makes the current size durable, and forgets the sectors beyond it.
func (n *inode) syncSize() {
	n.durableSize = int64(len(n.data))
	n.sizes = n.sizes[:0]
	end := sectors(n.durableSize)
	//pawl:unordered deletes only
	for s := range n.old {
		if s >= end {
			delete(n.old, s)
		}
	}
	n.stale.truncate(end)
}

// failSync writes a random subset of the dirty sectors and marks the others as stale. If drop is set, the
// stale sectors revert to their on-disk contents in data too. Half the time the size becomes durable.
func (n *inode) failSync(rng *rand.Rand, drop bool) {
	n.dirty.each(func(s int64) {
		if rng.IntN(2) == 0 {
			delete(n.old, s)
			return
		}
		n.stale.set(s)
		if at := s * SectorSize; drop && at < int64(len(n.data)) {
			end := min(at+SectorSize, int64(len(n.data)))
			clear(n.data[at:end])
			copy(n.data[at:end], n.old[s])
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
	if n.dir {
		after := newDir()
		for _, name := range slices.Sorted(maps.Keys(n.durable)) {
			child := n.durable[name].afterCrash(rng)
			after.entries[name], after.durable[name] = child, child
		}
		return after
	}
	after := &inode{links: 1, broken: n.broken, syncs: n.syncs, synced: n.synced}
	// A file without unsynced changes survives as it is.
	if len(n.sizes) == 0 && n.dirty.empty() && n.stale.empty() {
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
	// lose reverts a sector to its on-disk contents.
	lose := func(s int64) {
		at := s * SectorSize
		end := min(at+SectorSize, int64(len(data)))
		if at >= end {
			return
		}
		clear(data[at:end])
		copy(data[at:end], n.old[s])
	}
	// Stale sectors are always lost. A dirty one is lost half the time, and otherwise sometimes keeps only
	// the appends up to an earlier size of the file.
	n.stale.each(lose)
	n.dirty.each(func(s int64) {
		switch {
		case rng.IntN(2) == 0:
			lose(s)
		case len(n.sizes) > 0 && rng.IntN(4) == 0:
			n.keepUpTo(s, n.sizes[rng.IntN(len(n.sizes))], data)
		}
	})
	after.data = data[:size:size]
	after.durableSize = size
	return after
}

// sizeAfterCrash chooses one of the file sizes that a crash may leave, with equal probability: the synced
// size, the current one, any size since the sync, or a sector boundary that the file grew past.
func (n *inode) sizeAfterCrash(rng *rand.Rand) int64 {
	now := int64(len(n.data))
	if len(n.sizes) == 0 {
		return now
	}
	switch rng.IntN(4) {
	case 0:
		return n.durableSize
	case 1:
		return now
	case 2:
		return n.sizes[rng.IntN(len(n.sizes))]
	}
	if grown := sectors(now) - sectors(n.durableSize); grown > 0 {
		return min(now, (sectors(n.durableSize)+rng.Int64N(grown+1))*SectorSize)
	}
	return now
}

// keepUpTo reverts sector s to its state when the growing file had the given size, by
// zeroing the rest. It does nothing if that would erase durable bytes.
func (n *inode) keepUpTo(s, size int64, data []byte) {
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
