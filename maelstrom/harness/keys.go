package harness

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
)

// keys chooses keys and values as Jepsen's generator does. There is a fixed number of live
// keys. The first is picked half of the time, the second a quarter, and so on. After
// maxWrites sends, a key's slot goes to a new key.
type keys struct {
	mu        sync.Mutex
	rand      *rand.Rand
	maxWrites int
	slots     []int            // the live keys, most likely first
	writes    map[int]int64    // number of sends, by key
	nextKey   int              // the lowest key that has not been used
	highest   map[string]int64 // highest acknowledged offset, by key
	seen      map[string]int64 // highest polled offset, by key
}

func newKeys(count, maxWrites int, seed uint64) *keys {
	k := &keys{rand: rand.New(rand.NewPCG(seed, 2)), maxWrites: maxWrites,
		writes: map[int]int64{}, highest: map[string]int64{}, seen: map[string]int64{}}
	for range count {
		k.slots = append(k.slots, k.nextKey)
		k.nextKey++
	}
	return k
}

// slot draws the index of a live key, each half as likely as the one before.
func (k *keys) slot() int {
	i := 0
	for i < len(k.slots)-1 && k.rand.IntN(2) == 0 {
		i++
	}
	return i
}

// write chooses the next key and value to send. A key's values count up from 1.
func (k *keys) write() (key string, value int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	slot := k.slot()
	n := k.slots[slot]
	k.writes[n]++
	if k.writes[n] == int64(k.maxWrites) {
		k.slots[slot] = k.nextKey
		k.nextKey++
	}
	return strconv.Itoa(n), k.writes[n]
}

// written records the offset of an acknowledged send.
func (k *keys) written(key string, offset int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.highest[key] = max(k.highest[key], offset)
}

// polled records the last offset of a successful poll.
func (k *keys) polled(key string, offset int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if seen, ok := k.seen[key]; !ok || offset > seen {
		k.seen[key] = offset
	}
}

// assignment chooses the keys to assign: one live key and, a third of the time, all keys
// with acknowledged messages that have not been polled.
func (k *keys) assignment() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	chosen := map[string]bool{strconv.Itoa(k.slots[k.slot()]): true}
	if k.rand.IntN(3) == 0 {
		for key, offset := range k.highest {
			if seen, ok := k.seen[key]; !ok || seen < offset {
				chosen[key] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(chosen))
}

// all lists every key that a send may have reached.
func (k *keys) all() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	var names []string
	for key := range k.writes {
		names = append(names, strconv.Itoa(key))
	}
	slices.Sort(names)
	return names
}

// reached reports whether a client's next poll offsets are past every acknowledged or polled
// offset.
func (k *keys) reached(next map[string]int64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for key, offset := range k.highest {
		if next[key] <= max(offset, k.seen[key]) {
			return false
		}
	}
	return true
}
