package grouplag

import "slices"

const (
	// maxOffsets bounds the memory of a Fetches to about 15 MiB.
	maxOffsets = 100_000
	// maxSpread is how far the offsets of connections that look alike may differ, and still give a position.
	maxSpread = 1000
)

// Fetches has the latest offset from which each consumer's connection has fetched a partition of type P at one broker.
type Fetches[P comparable] struct {
	byConn        map[uint64]*fetcher[P]
	byPartition   map[P][]*fetcher[P] // those that have an offset in it
	consumerConns map[Consumer]int
	clientIDConns map[uint32]int
	offsets       int             // in all fetchers
	incomplete    map[uint64]bool // the connections with fetches that were not recorded
}

type fetcher[P comparable] struct {
	consumer Consumer
	offsets  map[P]int64
}

// NewFetches returns a Fetches without consumers.
func NewFetches[P comparable]() *Fetches[P] {
	return &Fetches[P]{
		byConn: map[uint64]*fetcher[P]{}, byPartition: map[P][]*fetcher[P]{},
		consumerConns: map[Consumer]int{}, clientIDConns: map[uint32]int{}, incomplete: map[uint64]bool{},
	}
}

// Begin notes the arrival of a consumer's Fetch.
func (t *Fetches[P]) Begin(conn uint64, c Consumer) {
	switch f := t.byConn[conn]; {
	case f == nil:
		t.byConn[conn] = &fetcher[P]{consumer: c, offsets: map[P]int64{}}
		t.consumerConns[c]++
		t.clientIDConns[c.clientID()]++
	case f.consumer != c: // a proxy shares the connection among clients
		t.incomplete[conn] = true
	}
}

// Record notes a valid fetch offset, or Unknown if the consumer goes on at another replica.
func (t *Fetches[P]) Record(conn uint64, partition P, offset int64) {
	f := t.byConn[conn]
	if f == nil {
		return
	}
	if _, ok := f.offsets[partition]; !ok {
		if t.offsets == maxOffsets {
			t.incomplete[conn] = true
			return
		}
		t.offsets++
		t.byPartition[partition] = append(t.byPartition[partition], f)
	}
	f.offsets[partition] = offset
}

// Remove forgets a partition that has left the broker.
func (t *Fetches[P]) Remove(partition P) {
	for _, f := range t.byPartition[partition] {
		delete(f.offsets, partition)
		t.offsets--
	}
	delete(t.byPartition, partition)
}

// ConnClosed forgets a connection.
func (t *Fetches[P]) ConnClosed(conn uint64) {
	f := t.byConn[conn]
	if f == nil {
		return
	}
	delete(t.byConn, conn)
	delete(t.incomplete, conn)
	decrement(t.consumerConns, f.consumer)
	decrement(t.clientIDConns, f.consumer.clientID())
	t.offsets -= len(f.offsets)
	for p := range f.offsets { //pawl:unordered the entries are independent
		t.byPartition[p] = slices.DeleteFunc(t.byPartition[p], func(other *fetcher[P]) bool { return other == f })
		if len(t.byPartition[p]) == 0 {
			delete(t.byPartition, p)
		}
	}
}

func decrement[K comparable](counts map[K]int, key K) {
	counts[key]--
	if counts[key] == 0 {
		delete(counts, key)
	}
}

// Offset returns a consumer's fetch offset, which is 0 if it does not fetch the partition. The result is Unknown if
// connections that look like it disagree, or if it may fetch unrecognized, as when address translation gives it another
// host here than at its coordinator.
func (t *Fetches[P]) Offset(c Consumer, partition P) int64 {
	var offsets []int64
	for _, f := range t.byPartition[partition] {
		if f.consumer == c {
			offsets = append(offsets, f.offsets[partition])
		}
	}
	if len(offsets) == 0 {
		hasOtherHosts := t.clientIDConns[c.clientID()] > t.consumerConns[c]
		if c == 0 || hasOtherHosts || len(t.incomplete) > 0 {
			return Unknown
		}
		return 0
	}
	if least := slices.Min(offsets); least == Unknown || slices.Max(offsets)-least > maxSpread {
		return Unknown
	}
	return slices.Max(offsets)
}
