package grouplag

import "slices"

// maxOffsets bounds the memory of a Fetches to about 15 MiB.
const maxOffsets = 100_000

// Fetches has the furthest offset from which each connected consumer has fetched a partition of type P at one broker.
type Fetches[P comparable] struct {
	byConn      map[uint64]*fetcher[P]
	byConsumer  map[Consumer]*fetcher[P]
	byPartition map[P][]*fetcher[P] // those that have an offset in it
	hosts       map[uint32]int      // the number of consumers with each client id
	offsets     int                 // in all fetchers
	incomplete  map[uint64]bool     // the connections with fetches that were not recorded
}

type fetcher[P comparable] struct {
	consumer Consumer
	conns    int
	offsets  map[P]int64
}

// NewFetches returns a Fetches without consumers.
func NewFetches[P comparable]() *Fetches[P] {
	return &Fetches[P]{
		byConn: map[uint64]*fetcher[P]{}, byConsumer: map[Consumer]*fetcher[P]{}, hosts: map[uint32]int{}, incomplete: map[uint64]bool{},
		byPartition: map[P][]*fetcher[P]{},
	}
}

// Begin notes the arrival of a consumer's Fetch.
func (t *Fetches[P]) Begin(conn uint64, c Consumer) {
	if f := t.byConn[conn]; f != nil {
		if f.consumer != c { // a proxy shares the connection among clients
			t.incomplete[conn] = true
		}
		return
	}
	if t.byConsumer[c] == nil {
		t.byConsumer[c] = &fetcher[P]{consumer: c, offsets: map[P]int64{}}
		t.hosts[c.clientID()]++
	}
	t.byConn[conn] = t.byConsumer[c]
	t.byConn[conn].conns++
}

// Record notes a valid fetch offset, or Unknown if the consumer goes on at another replica.
func (t *Fetches[P]) Record(conn uint64, partition P, offset int64) {
	f := t.byConn[conn]
	if f == nil {
		return
	}
	switch furthest, ok := f.offsets[partition]; {
	case !ok && t.offsets == maxOffsets:
		t.incomplete[conn] = true
	case !ok:
		t.offsets++
		t.byPartition[partition] = append(t.byPartition[partition], f)
		f.offsets[partition] = offset
	case offset > furthest || offset == Unknown:
		f.offsets[partition] = offset
	}
}

// Remove forgets a partition that has left the broker.
func (t *Fetches[P]) Remove(partition P) {
	for _, f := range t.byPartition[partition] {
		delete(f.offsets, partition)
		t.offsets--
	}
	delete(t.byPartition, partition)
}

// ConnClosed forgets a consumer with its last connection.
func (t *Fetches[P]) ConnClosed(conn uint64) {
	f := t.byConn[conn]
	if f == nil {
		return
	}
	delete(t.byConn, conn)
	delete(t.incomplete, conn)
	f.conns--
	if f.conns > 0 {
		return
	}
	delete(t.byConsumer, f.consumer)
	t.offsets -= len(f.offsets)
	for p := range f.offsets { //pawl:unordered the entries are independent
		t.byPartition[p] = slices.DeleteFunc(t.byPartition[p], func(other *fetcher[P]) bool { return other == f })
		if len(t.byPartition[p]) == 0 {
			delete(t.byPartition, p)
		}
	}
	id := f.consumer.clientID()
	t.hosts[id]--
	if t.hosts[id] == 0 {
		delete(t.hosts, id)
	}
}

// Offset returns a consumer's fetch offset, which is 0 if it does not fetch the partition. The result is Unknown if
// it may do so unrecognized, as when address translation gives it another host here than at its coordinator.
func (t *Fetches[P]) Offset(c Consumer, partition P) int64 {
	otherHosts := t.hosts[c.clientID()]
	if f := t.byConsumer[c]; f != nil {
		if offset, ok := f.offsets[partition]; ok {
			return offset
		}
		otherHosts--
	}
	if c == 0 || otherHosts > 0 || len(t.incomplete) > 0 {
		return Unknown
	}
	return 0
}
