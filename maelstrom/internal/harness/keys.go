package harness

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
)

// keyGenerator chooses keys and values as Jepsen's generator does. There is a fixed number of live
// keys. The first is picked half of the time, the second a quarter, and so on. After
// maxWrites sends, a key's slot goes to a new key.
type keyGenerator struct {
	mu            sync.Mutex
	rand          *rand.Rand
	maxWrites     int
	slots         []int            // the live keys, most likely first
	writes        map[int]int64    // number of sends, by key
	nextKey       int              // the lowest key that has not been used
	highestAcked  map[string]int64 // highest acknowledged offset, by key
	highestPolled map[string]int64 // highest polled offset, by key
}

func newKeyGenerator(count, maxWrites int, seed uint64) *keyGenerator {
	k := &keyGenerator{rand: rand.New(rand.NewPCG(seed, 2)), maxWrites: maxWrites,
		writes: map[int]int64{}, highestAcked: map[string]int64{}, highestPolled: map[string]int64{}}
	for range count {
		k.slots = append(k.slots, k.nextKey)
		k.nextKey++
	}
	return k
}

// randomSlot draws the index of a live key, each half as likely as the one before.
func (k *keyGenerator) randomSlot() int {
	i := 0
	for i < len(k.slots)-1 && k.rand.IntN(2) == 0 {
		i++
	}
	return i
}

// nextWrite chooses the next key and value to send. A key's values count up from 1.
func (k *keyGenerator) nextWrite() (key string, value int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	slot := k.randomSlot()
	n := k.slots[slot]
	k.writes[n]++
	if k.writes[n] == int64(k.maxWrites) {
		k.slots[slot] = k.nextKey
		k.nextKey++
	}
	return strconv.Itoa(n), k.writes[n]
}

// recordAcked records the offset of an acknowledged send.
func (k *keyGenerator) recordAcked(key string, offset int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.highestAcked[key] = max(k.highestAcked[key], offset)
}

// recordPolled records the last offset of a successful poll.
func (k *keyGenerator) recordPolled(key string, offset int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if seen, ok := k.highestPolled[key]; !ok || offset > seen {
		k.highestPolled[key] = offset
	}
}

// nextAssignment chooses the keys to assign: one live key and, a third of the time, all keys
// with acknowledged messages that have not been polled.
func (k *keyGenerator) nextAssignment() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	chosen := map[string]bool{strconv.Itoa(k.slots[k.randomSlot()]): true}
	if k.rand.IntN(3) == 0 {
		for key, offset := range k.highestAcked {
			if seen, ok := k.highestPolled[key]; !ok || seen < offset {
				chosen[key] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(chosen))
}

// all lists every key that a send may have reached.
func (k *keyGenerator) all() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	var names []string
	for key := range k.writes {
		names = append(names, strconv.Itoa(key))
	}
	slices.Sort(names)
	return names
}

// isCaughtUp reports whether a client's next poll offsets are past every acknowledged or polled
// offset.
func (k *keyGenerator) isCaughtUp(next map[string]int64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, highest := range []map[string]int64{k.highestAcked, k.highestPolled} {
		for key, offset := range highest {
			if next[key] <= offset {
				return false
			}
		}
	}
	return true
}
