package cleaner

import (
	"hash/maphash"
	"math/bits"

	"github.com/pawlbroker/pawl/storage/record"
)

// An offsetMap maps keys to their latest offset within a range of the log, in
// fixed memory. It also has a bit for each offset of the range that says whether
// the record is obsolete, so that those records need no second lookup.
//
// Keys are identified by 96 bits of a randomly seeded hash. The seeds influence
// only where an entry is stored, so results are deterministic.
type offsetMap struct {
	seeds        [2]maphash.Seed
	slots        []slot        // open addressing with linear probing
	obsolete     []uint64      // bitmap of superseded records, indexed by offset - base
	base         record.Offset // first offset of the range
	numKeys      int           // slots in use
	maxKeys      int           // six sevenths of the slots; at least one stays empty, so that find ends
	prefetchSink uint32        // keeps prefetch from being optimised away
}

// A slot is a hash table entry: a key's 96-bit hash, and its latest offset.
type slot struct {
	hashHigh uint64
	hashLow  uint32
	value    uint32 // offset - base + 1; 0 in an empty slot
}

const (
	slotBytes = 16
	minSlots  = 4
	maxSlots  = 1 << 26 // 1 GiB
)

// reset empties the map for the range [base, limit). Seven eighths of maxBytes go
// to the slots and a sixteenth to the bits; the rest is left for I/O buffers.
func (m *offsetMap) reset(base, limit record.Offset, maxBytes int64) {
	offsets := int64(limit - base)
	// A short range needs less: two slots and one bit per offset. The bitmap's last bound limits the range
	// to about 2^30 offsets, so that a relative offset fits in slot.value.
	slots := int(max(minSlots, min(2*offsets, maxBytes/8*7/slotBytes, maxSlots)))
	words := int(min(offsets/64, maxBytes/16/8, maxSlots/4) + 1)
	*m = offsetMap{
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
		slots: zeroed(m.slots, slots), obsolete: zeroed(m.obsolete, words),
		base: base, maxKeys: slots - slots/7 - 1,
	}
}

// zeroed returns n zero values, in s's array if that is large enough.
func zeroed[T any](s []T, n int) []T {
	if cap(s) < n {
		return make([]T, n)
	}
	clear(s[:n])
	return s[:n]
}

// covers reports whether the map has a bit for offset.
func (m *offsetMap) covers(offset record.Offset) bool {
	return int64(offset-m.base)/64 < int64(len(m.obsolete))
}

// hash returns a slot with the hash of key, to pass to put or find. The parameter at becomes the slot's value. hash
// does not change the table.
func (m *offsetMap) hash(key []byte, at uint32) slot {
	return slot{maphash.Bytes(m.seeds[0], key), uint32(maphash.Bytes(m.seeds[1], key)), at}
}

// probeStart returns the index at which probing for key starts.
func (m *offsetMap) probeStart(key slot) int {
	// The high word of the product scales the hash to [0, len(m.slots)) without a division.
	i, _ := bits.Mul64(key.hashHigh, uint64(len(m.slots)))
	return int(i)
}

// prefetch loads the slots of several keys, so that their cache misses overlap.
func (m *offsetMap) prefetch(keys []slot) {
	var sum uint32
	for _, key := range keys {
		i := m.probeStart(key)
		// Four slots further is the next cache line, which probing may reach too.
		sum += m.slots[i].value + m.slots[min(i+4, len(m.slots)-1)].value
	}
	m.prefetchSink = sum
}

// find returns the slot of key, or the empty slot where it belongs.
func (m *offsetMap) find(key slot) *slot {
	for i := m.probeStart(key); ; i++ {
		if i == len(m.slots) {
			i = 0
		}
		if s := &m.slots[i]; s.value == 0 || s.hashHigh == key.hashHigh && s.hashLow == key.hashLow {
			return s
		}
	}
}

// put records the latest offset of a key, and marks the key's previous offset as obsolete. It returns false
// if the key is new and the map is full.
func (m *offsetMap) put(key slot) bool {
	s := m.find(key)
	switch {
	case s.value != 0:
		m.setObsolete(m.base + record.Offset(s.value-1))
	case m.numKeys == m.maxKeys:
		return false
	default:
		m.numKeys++
	}
	*s = key
	return true
}

func (m *offsetMap) setObsolete(offset record.Offset) {
	i := uint64(offset - m.base)
	m.obsolete[i/64] |= 1 << (i % 64)
}

func (m *offsetMap) isObsolete(offset record.Offset) bool {
	i := uint64(offset - m.base)
	return m.obsolete[i/64]&(1<<(i%64)) != 0
}

// countObsolete counts the obsolete records in [from, to).
func (m *offsetMap) countObsolete(from, to record.Offset) (n int32) {
	for ; from < to && m.covers(from); from++ {
		if m.isObsolete(from) {
			n++
		}
	}
	return n
}
