package memory

import (
	"sync"
	"time"

	"github.com/pawlbroker/pawl/internal/sys/remedy"
)

// A Recipient is stalled once it is maxLag behind a client that reads minBytesPerSecond.
const (
	maxLag            = 2 * time.Second
	minBytesPerSecond = 256 << 10
)

// UnsentChunks counts the chunks of tiered partitions to which responses refer, since evicting those from the cache
// frees nothing. UnsentMetadata counts Metadata responses.
var (
	UnsentChunks   = newUnsent(ChunkResponses, remedy.TieredResponses)
	UnsentMetadata = newUnsent(MetadataResponses, remedy.MetadataResponses)
)

// Unsent counts the memory that responses hold until their clients have read them. Holding never waits, because the
// memory exists by then. The work that leads to more such responses waits instead, in Admit.
//
// Responses may exceed their budget by whatever memory the process has to spare.
type Unsent struct {
	budget    Budget
	waits     *remedy.Counter
	readSpare func() (bytes int64, collection uint64)
	turn      chan struct{} // held by the first of the callers of Admit
	freed     chan struct{} // wakes that caller

	mu        sync.Mutex
	usedBytes int64
	refs      map[Item]int // the number of recipients of each item
	held      map[*Recipient]*holding
	// affordableBytes is the value of usedBytes that would leave nothing to spare, according to that garbage collection.
	affordableBytes int64
	collection      uint64
}

// holding is the unsent responses of one recipient.
type holding struct {
	responses int
	refs      map[Item]int
	bytes     int64 // of the keys of refs
}

// Item is memory that counts once, however many responses share it. ID must be comparable.
type Item struct {
	ID    any
	Bytes int64
}

// Recipient is a client's connection.
type Recipient struct {
	// Disconnect must lead to Unsent.ReleaseAll.
	Disconnect func()

	mu        sync.Mutex
	stalledAt time.Time
}

// Received notes that the client has read bytes.
func (r *Recipient) Received(bytes int64) {
	r.extend(time.Duration(bytes) * time.Second / minBytesPerSecond)
}

// extend postpones the time at which r counts as stalled, and returns how far off that is.
func (r *Recipient) extend(d time.Duration) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	left := min(max(time.Until(r.stalledAt), 0)+d, maxLag)
	r.stalledAt = time.Now().Add(left)
	return left
}

func newUnsent(b Budget, waits *remedy.Counter) *Unsent {
	return &Unsent{
		budget: b, waits: waits, readSpare: readSpare, turn: make(chan struct{}, 1), freed: make(chan struct{}, 1),
		refs: map[Item]int{}, held: map[*Recipient]*holding{},
	}
}

// Hold notes one more response to r, which refers to items.
func (u *Unsent) Hold(r *Recipient, items ...Item) {
	u.mu.Lock()
	defer u.mu.Unlock()
	h := u.held[r]
	if h == nil {
		h = &holding{refs: map[Item]int{}}
		u.held[r] = h
		r.extend(maxLag)
	}
	h.responses++
	for _, item := range items {
		if u.refs[item] == 0 {
			u.usedBytes += item.Bytes
		}
		if h.refs[item] == 0 {
			u.refs[item]++
			h.bytes += item.Bytes
		}
		h.refs[item]++
	}
}

// Release undoes one Hold, unless ReleaseAll has done so.
func (u *Unsent) Release(r *Recipient, items ...Item) {
	u.mu.Lock()
	defer u.mu.Unlock()
	h := u.held[r]
	if h == nil {
		return
	}
	for _, item := range items {
		h.refs[item]--
		if h.refs[item] == 0 {
			u.remove(h, item)
		}
	}
	h.responses--
	if h.responses == 0 {
		delete(u.held, r)
	}
}

// ReleaseAll undoes every Hold of r, which must get no further one.
func (u *Unsent) ReleaseAll(r *Recipient) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if h := u.held[r]; h != nil {
		for item := range h.refs {
			u.remove(h, item)
		}
		delete(u.held, r)
	}
}

func (u *Unsent) remove(h *holding, item Item) {
	delete(h.refs, item)
	h.bytes -= item.Bytes
	u.refs[item]--
	if u.refs[item] > 0 {
		return
	}
	delete(u.refs, item)
	u.usedBytes -= item.Bytes
	select {
	case u.freed <- struct{}{}:
	default:
	}
}

// Admit waits until there is room for more responses, and meanwhile disconnects the recipients that stall or hoard. It
// gives up when cancel is closed.
func (u *Unsent) Admit(cancel <-chan struct{}) {
	select {
	case u.turn <- struct{}{}:
		defer func() { <-u.turn }()
	case <-cancel:
		return
	}
	if !u.isFull() {
		return
	}
	u.waits.Add(1)
	for start := time.Now(); u.isFull(); {
		for _, r := range u.blockers(time.Since(start)) {
			r.Disconnect()
		}
		select {
		case <-u.freed:
		case <-time.After(maxLag / 8):
		case <-cancel:
			return
		}
	}
}

// isFull leaves out the largest recipient that has a single response. A consumer of many partitions would otherwise fill
// a small budget alone. Its response is no larger than the cache from which it was built.
func (u *Unsent) isFull() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.usedBytes < u.budget.Bytes() {
		return false
	}
	// No collection may run while callers wait, so the changes of usedBytes stand in for those of the heap until the next.
	if spareBytes, collection := u.readSpare(); collection != u.collection {
		u.affordableBytes, u.collection = u.usedBytes+spareBytes, collection
	}
	var exemptBytes int64
	for _, h := range u.held {
		if h.responses == 1 {
			exemptBytes = max(exemptBytes, h.bytes)
		}
	}
	return u.usedBytes >= max(u.budget.Bytes()+exemptBytes, u.affordableBytes)
}

// blockers returns the stalled recipients. After a wait of maxLag, it adds those whose pipelined responses fill the budget.
func (u *Unsent) blockers(waited time.Duration) (found []*Recipient) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for r, h := range u.held {
		hoards := waited >= maxLag && h.responses > 1 && h.bytes >= u.budget.Bytes()
		if hoards || r.extend(0) == 0 {
			found = append(found, r)
		}
	}
	return found
}
