// Package session caches the incremental fetch sessions of consumers and followers, both of which it calls
// fetchers. After the first full request, requests and responses list only the partitions that changed.
//
// A fetch costs O(changed partitions), where Kafka's costs O(partitions). A Session has an Entry for each of
// its partitions, and a response examines only the entries that are ready, which means that they may have
// changed. An entry becomes ready when its fetch parameters change, or when its partition signals a change
// through a Watch. It becomes idle again once the fetcher is up to date with it. The ready entries form a
// queue, and one that returned records moves to the back, so that no partition starves.
//
// A sessionless fetch uses a temporary, uncached Session, so that all fetches wait for data in the same way.
//
// The cache limits both the number of sessions and their weight. Weight is an estimate of memory in which one
// partition counts as 1.
//
// Sources: KIP-227 (sessions), KIP-516 (topic ids).
package session

import (
	"iter"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/list"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
)

// Fetch session epochs. Those of one session count up from firstEpoch and wrap around
// after lastEpoch.
const (
	initialEpoch int32 = 0  // a full fetch that creates a session
	finalEpoch   int32 = -1 // a full fetch without a session
	firstEpoch   int32 = 1
	lastEpoch    int32 = 1<<31 - 1
)

// Session is the set of partitions that one consumer or follower fetches.
//
// Invariants: size is the number of entries in ready and idle together, and capacity is
// the sum of their capacities. A cached session has an id and topics; an uncached one has
// neither.
type Session struct {
	// Owner is the principal that created the session. The caller of Begin sets it.
	Owner wire.Principal
	// StreamedBytes is the size of the records that have been streamed to a follower. The caller counts it.
	StreamedBytes int64
	// promotedBytes is how much more the promoted entries have streamed than the others; see turns.go.
	promotedBytes int64

	id           int32
	epoch        int32           // expected in the next request
	peer         metadata.NodeID // the follower, or wire.NoPeer for a consumer
	usesTopicIDs bool            // topics are identified by id rather than by name
	full         bool            // the current fetch is a full fetch
	delayed      bool            // the current fetch is delayed, waiting for data

	// The isolation level and the rack of the latest request.
	isolation int8
	rack      string

	topics       map[topicKey]*Topic
	ready        list.List[Entry] // entries that may have changed, in the order in which they are served
	idle         list.List[Entry] // all other entries
	size         int
	capacity     int64 // sum of the entries' byte limits
	topicsWeight int   // the topics' part of the session's weight; see Config.Weight
	peakWeight   int   // highest weight so far; it is what counts, because maps do not shrink

	createdAt             clock.Instant
	lastUsedAt            clock.Instant
	rank                  rank // eviction rank at the time of the last use
	evictableByAll        bool // whether the session is in Cache.evictableByAll
	evictableByPrivileged bool // whether the session is in Cache.evictableByPrivileged
	lruLink               list.Link[Session]
}

// ID returns the session id, or 0 if the session is not cached.
func (s *Session) ID() int32 { return s.id }

// Size returns the number of partitions in the session.
func (s *Session) Size() int { return s.size }

// MaxBytes returns the sum of the partitions' limits on record bytes.
func (s *Session) MaxBytes() int64 { return s.capacity }

// Full reports whether the current fetch is a full fetch, whose response must list every
// partition.
func (s *Session) Full() bool { return s.full }

// SetDelayed records whether the session's current fetch is delayed.
func (s *Session) SetDelayed(delayed bool) { s.delayed = delayed }

// Ready iterates over the ready entries, in the order in which they are served. The caller may call MarkIdle
// on the current entry, or Entry.MarkSent to record that the response includes it. MarkSent may move the entry to
// the back of the queue, so the iteration stops at the entry that was last when it began.
func (s *Session) Ready() iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		last := s.ready.Back()
		for e := s.ready.Front(); e != nil; {
			next := e.queueLink.Next()
			if !yield(e) || e == last {
				return
			}
			e = next
		}
	}
}

// Entries iterates over all entries, the ready ones first. The caller must not modify the
// session meanwhile.
func (s *Session) Entries() iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		for _, l := range []*list.List[Entry]{&s.ready, &s.idle} {
			for e := l.Front(); e != nil; e = e.queueLink.Next() {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// MarkIdle removes an entry from the ready queue, once the fetcher is up to date with it.
func (s *Session) MarkIdle(e *Entry) {
	assert.That(e.session == s && e.ready, "session: settled entry was not ready")
	s.ready.Remove(&e.queueLink)
	s.idle.PushBack(e, &e.queueLink)
	e.ready = false
}

// markReady adds an entry to the ready queue.
func (s *Session) markReady(e *Entry) {
	if e.ready {
		return
	}
	s.idle.Remove(&e.queueLink)
	s.ready.PushBack(e, &e.queueLink)
	e.ready = true
}

// markAllReady adds every entry to the ready queue.
func (s *Session) markAllReady() {
	for s.idle.Front() != nil {
		s.markReady(s.idle.Front())
	}
}

// add initializes e and adds it to the session as ready.
func (s *Session) add(e *Entry, topic *Topic, index int32, params FetchParams) {
	*e = Entry{session: s, topic: topic, index: index, FetchParams: params, ready: true}
	e.sent.invalidate()
	s.ready.PushBack(e, &e.queueLink)
	s.size++
	s.capacity += params.capacity()
}

// remove removes an entry from the session.
func (s *Session) remove(e *Entry) {
	if e.ready {
		s.ready.Remove(&e.queueLink)
	} else {
		s.idle.Remove(&e.queueLink)
	}
	e.unwatch()
	e.session = nil
	s.size--
	s.capacity -= e.capacity()
}

// close empties the session and marks it as uncached.
func (s *Session) close() {
	for _, l := range []*list.List[Entry]{&s.ready, &s.idle} {
		for l.Front() != nil {
			s.remove(l.Front())
		}
	}
	s.id = 0
	s.topics = nil
	s.delayed = false
}
