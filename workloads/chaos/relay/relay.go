// Package relay forwards Kafka frames between an application and its brokers. It records the requests that move
// records or offsets, and holds, drops or rejects the frames that a rule selects. As with TCP, a held frame delays
// those behind it, a dropped one takes its connection with it, and none is repeated.
//
// A relay may run in the fake time of testing/synctest, which advances only while all goroutines are blocked, and
// not while one waits for a mutex.
package relay

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxHistory bounds the recorded requests, events and lines of output. The oldest are discarded.
	maxHistory = 200_000
	// maxBatchBytes bounds the produced records in the history. Later ones are not kept.
	maxBatchBytes = 128 << 20
)

// Action is what happens to a frame.
type Action int

// A held frame is submitted to each new rule, until one decides otherwise. Reject applies to a request in the
// state Received whose API has error codes: it has no effect, and the client gets an error.
const (
	Pass Action = iota
	Hold
	Drop
	Reject
)

// Rule decides on a request, in the state Received, and then on its response, in the state Applied. It runs under
// the relay's lock, so it must not call the methods of the relay or keep the request.
type Rule func(*Request) Action

// Relay forwards the connections of any number of clients. It is safe for concurrent use.
type Relay struct {
	start   time.Time
	workers sync.WaitGroup

	mu             sync.Mutex
	changed        sync.Cond // the rule was replaced or a client was closed
	rule           Rule      // or nil
	clients        []*Client
	history        []*Request
	events, output []Event
	unsupported    error
	batchBytes     int                 // of the history
	topics         map[[16]byte]string // names by id, from Metadata responses
	members        map[Member]bool
	fetched        map[Partition]int64              // for each requested partition, the end of the records that were fetched
	readers        map[Partition]*Client            // the last to request or to receive its records
	assignees      map[Partition]*Client            // the last to which a consumer group assigned it
	committed      map[Subscription]map[int32]int64 // by partition, the highest offset that a broker accepted
}

// Subscription is a topic for which a group has committed offsets.
type Subscription struct {
	Group, Topic string
	Share        bool
}

// Member is a group member that a client has named in a request. It may have left since.
type Member struct {
	Client    *Client
	Heartbeat kmsg.Key // the heartbeat API of its protocol
	Group, ID string
}

// New returns a relay that passes every frame.
func New() *Relay {
	r := &Relay{start: time.Now(), topics: map[[16]byte]string{}, members: map[Member]bool{}, assignees: map[Partition]*Client{},
		fetched: map[Partition]int64{}, readers: map[Partition]*Client{}, committed: map[Subscription]map[int32]int64{}}
	r.changed.L = &r.mu
	return r
}

func (r *Relay) lock() (unlock func()) {
	r.mu.Lock()
	return r.mu.Unlock
}

// Now returns the time since New. All of the relay's times are on this clock.
func (r *Relay) Now() time.Duration { return time.Since(r.start) }

// SetRule replaces the rule. Nil passes every frame.
func (r *Relay) SetRule(rule Rule) {
	defer r.lock()()
	r.rule = rule
	r.changed.Broadcast()
}

// Close closes all clients and waits until their connections have ended.
func (r *Relay) Close() {
	for _, c := range r.Clients() {
		c.Close()
	}
	r.workers.Wait()
}

// Clients returns all clients, open or closed, oldest first.
func (r *Relay) Clients() []*Client {
	defer r.lock()()
	return slices.Clone(r.clients)
}

// History returns the writes, and the fetches that returned records, oldest first.
func (r *Relay) History() []Request { return r.Select(func(*Request) bool { return true }) }

// Select returns the requests of the history that match, oldest first. The limits of a Rule apply to match.
func (r *Relay) Select(match func(*Request) bool) (requests []Request) {
	defer r.lock()()
	for _, req := range r.history {
		if match(req) {
			requests = append(requests, *req)
		}
	}
	return requests
}

// Unsupported returns an error that names the first request whose version was too old, or nil.
func (r *Relay) Unsupported() error {
	defer r.lock()()
	return r.unsupported
}

// HasSeen reports whether a request of the history matches. The limits of a Rule apply to match.
func (r *Relay) HasSeen(match func(*Request) bool) bool {
	defer r.lock()()
	return slices.ContainsFunc(r.history, match)
}

// Idle returns the time since a client last wrote, or fetched records.
func (r *Relay) Idle() time.Duration {
	defer r.lock()()
	if len(r.history) == 0 {
		return r.Now()
	}
	return r.Now() - r.history[len(r.history)-1].Time
}

// Fetched returns the end of the records that clients have fetched from a partition.
func (r *Relay) Fetched(p Partition) int64 {
	defer r.lock()()
	return r.fetched[p]
}

func (r *Relay) record(req *Request) {
	r.history = append(r.history, req)
	if len(r.history) > maxHistory {
		r.history = r.history[1:]
	}
}

// Members returns the group members, sorted by group and id.
func (r *Relay) Members() []Member {
	defer r.lock()()
	return slices.SortedFunc(maps.Keys(r.members), func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.ID, b.ID))
	})
}

// Forget leaves m out of Members until a request names it again.
func (r *Relay) Forget(m Member) {
	defer r.lock()()
	delete(r.members, m)
	m.Client.rebalancing = true
}

// Subscriptions returns the subscriptions in no particular order.
func (r *Relay) Subscriptions() []Subscription {
	defer r.lock()()
	return slices.Collect(maps.Keys(r.committed))
}

// Progress returns how many partitions of a topic the clients have requested, and a number that grows whenever they
// fetch or commit more of it than before.
func (r *Relay) Progress(topic string) (partitions int32, progress int64) {
	defer r.lock()()
	for p, end := range r.fetched {
		if p.Topic != topic {
			continue
		}
		partitions++
		progress += end
		for s, offsets := range r.committed {
			if s.Topic == topic {
				progress += offsets[p.Index]
			}
		}
	}
	return partitions, progress
}
