package session

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/google/btree"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/list"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file creates, updates and closes fetch sessions (KIP-227). A session has an Entry for each of its partitions. An
// entry is ready if it may have changed since the last response.
//
// A request's session epoch gives its kind. initialEpoch (0) is a full fetch that asks for a new session, and
// finalEpoch (-1) is a full fetch without one. Incremental fetches count from firstEpoch (1) to lastEpoch, and then
// wrap around. Each use of a session calls touch, which updates the session's place in the order of eviction.

const noPeer = wire.NoPeer

// topicIDVersion is the first version of Fetch with topic ids.
const topicIDVersion = 13

// Config configures a Cache.
type Config struct {
	// Slots is the maximum number of cached sessions; 0 disables sessions. Kafka:
	// max.incremental.fetch.session.cache.slots.
	Slots int
	// Weight bounds the memory of all sessions, in units of one partition. Each partition and each topic of a
	// session weighs 1, and long names weigh more (see nameBytesPerWeight). Kafka has no such bound.
	Weight int
	// EvictAfter is how long a session must be idle before any other may evict it. It is also the age from
	// which a larger session may evict it; see Cache. Kafka: two minutes.
	EvictAfter time.Duration
}

// DefaultConfig returns Kafka's defaults, with capacity for 500,000 partitions.
func DefaultConfig() Config {
	return Config{Slots: 1000, Weight: 500_000, EvictAfter: 2 * time.Minute}
}

// Validate returns an error that names the first field out of range.
func (c Config) Validate() error {
	switch {
	case c.Slots < 0:
		return fmt.Errorf("max.incremental.fetch.session.cache.slots %d, want at least 0", c.Slots)
	case c.Weight < 0:
		return fmt.Errorf("fetch session cache capacity %d, want at least 0", c.Weight)
	case c.EvictAfter < 0:
		return fmt.Errorf("fetch session eviction time %v, want at least 0", c.EvictAfter)
	}
	return nil
}

// Output is the output of a call.
type Output struct {
	// Ended lists the sessions that were closed or evicted. They have no entries left, so a
	// fetch that is pending on one cannot complete normally.
	Ended []*Session
}

// Stats holds the cache's size and counters.
type Stats struct {
	Sessions   int
	Partitions int
	Evictions  int64
}

// Cache holds the fetch sessions of one node.
//
// When the cache is full, a new session may evict another under one of Kafka's three rules:
//   - The other has been idle for EvictAfter.
//   - The other is a consumer's, and the new one is a follower's. Followers' sessions are called privileged.
//   - The other has fewer partitions, and was older than EvictAfter at its last use. A consumer's session
//     never evicts a follower's under this rule.
//
// If no session can be evicted, the fetch is served without a session.
//
// The first rule takes its victim from lru. The others take it from evictableByPrivileged if the new session is a
// follower's, and otherwise from evictableByAll. Both trees are ordered by rank: consumers' sessions first, and then
// by size.
type Cache struct {
	cfg                   Config
	rng                   *rand.Rand
	sessions              map[int32]*Session
	weight                int                     // the sum of the sessions' peakWeight
	lru                   list.List[Session]      // least recently used first
	evictableByAll        *btree.BTreeG[*Session] // sessions that any session may evict
	evictableByPrivileged *btree.BTreeG[*Session] // sessions that privileged sessions may evict
	stats                 Stats
}

// New returns an empty cache. Session ids are drawn from rng, so that a client's id from
// before a restart does not match another client's session.
func New(cfg Config, rng *rand.Rand) *Cache {
	const degree = 16
	less := func(a, b *Session) bool { return a.rank.compare(b.rank) < 0 }
	return &Cache{
		cfg: cfg, rng: rng,
		sessions:              make(map[int32]*Session),
		evictableByAll:        btree.NewG(degree, less),
		evictableByPrivileged: btree.NewG(degree, less),
	}
}

// Stats returns the counters.
func (c *Cache) Stats() Stats { return c.stats }

// Begin applies a Fetch request from a peer or a client (wire.NoPeer), and returns the
// session from whose ready entries to build the response. If an earlier fetch is still
// pending on that session, the caller must fail it with wire.ErrInvalidSessionEpoch.
//
// An error means that the request matches no session, and is the response:
// wire.ErrFetchSessionNotFound, wire.ErrInvalidSessionEpoch or wire.ErrSessionTopicID.
func (c *Cache) Begin(req *kmsg.FetchRequest, peer metadata.NodeID, now clock.Instant, out *Output) (*Session, error) {
	if req.SessionEpoch != initialEpoch && req.SessionEpoch != finalEpoch {
		return c.applyIncremental(req, peer, now, out)
	}
	// This is a full fetch. It closes the session that it names, if any.
	if s := c.ClosedBy(req, peer); s != nil {
		c.remove(s, out)
	}
	s := &Session{peer: peer, full: true, usesTopicIDs: req.Version >= topicIDVersion, isolation: req.IsolationLevel, rack: req.Rack}
	// The session stays temporary if the fetcher wants none (finalEpoch), or if there is no room for it in
	// the cache.
	if req.SessionEpoch == finalEpoch || !c.makeRoom(req, peer, now, out) {
		s.addUncached(req)
		return s, nil
	}
	c.create(s, req, now)
	return s, nil
}

// ClosedBy returns the session that Begin would close for the request, or nil. A full fetch closes the session
// whose id it carries.
func (c *Cache) ClosedBy(req *kmsg.FetchRequest, peer metadata.NodeID) *Session {
	isFullFetch := req.SessionEpoch == initialEpoch || req.SessionEpoch == finalEpoch
	if s := c.sessions[req.SessionID]; s != nil && s.peer == peer && isFullFetch {
		return s
	}
	return nil
}

// MarkConsumersReady makes every entry of the consumers' cached sessions ready. Those of a full fetch are never idle.
func (c *Cache) MarkConsumersReady() {
	for s := c.lru.Front(); s != nil; s = s.lruLink.Next() {
		if s.peer == noPeer {
			s.markAllReady()
		}
	}
}

// OwnedByOther reports whether a session exists and belongs to another principal.
func (c *Cache) OwnedByOther(id int32, p wire.Principal) bool {
	s := c.sessions[id]
	return s != nil && s.Owner != p
}

// addUncached adds all partitions of a request to an uncached session. It allocates the entries together and does
// not index them, because no later request updates them.
func (s *Session) addUncached(req *kmsg.FetchRequest) {
	n := 0
	for i := range req.Topics {
		n += len(req.Topics[i].Partitions)
	}
	entries, topics := make([]Entry, n), make([]Topic, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		topics[i].topicKey = keyOf(req.Version, t.TopicID, t.Topic)
		for j := range t.Partitions {
			s.add(&entries[0], &topics[i], t.Partitions[j].Partition, s.fetchParamsOf(&t.Partitions[j]))
			entries = entries[1:]
		}
	}
}

// fetchParamsOf returns the fetch parameters of a requested partition.
func (s *Session) fetchParamsOf(p *kmsg.FetchRequestTopicPartition) FetchParams {
	ask := FetchParams{
		Offset: record.Offset(p.FetchOffset), LogStart: record.Offset(p.LogStartOffset), MaxBytes: p.PartitionMaxBytes,
		// As in Kafka, any negative epoch means none.
		LeaderEpoch:      max(record.LeaderEpoch(p.CurrentLeaderEpoch), record.NoEpoch),
		LastFetchedEpoch: max(record.LeaderEpoch(p.LastFetchedEpoch), record.NoEpoch),
	}
	if s.peer != wire.NoPeer && ask.MaxBytes < 0 {
		ask.Throttled, ask.MaxBytes = true, ^ask.MaxBytes
	}
	return ask
}

// create adds a session to the cache. The caller has ensured that it fits.
func (c *Cache) create(s *Session, req *kmsg.FetchRequest, now clock.Instant) {
	for s.id == 0 || c.sessions[s.id] != nil {
		s.id = c.rng.Int32()
	}
	s.epoch = firstEpoch
	s.createdAt = now
	s.topics = make(map[topicKey]*Topic)
	c.sessions[s.id] = s
	c.lru.PushBack(s, &s.lruLink)
	c.stats.Sessions++
	c.update(s, req)
	c.touch(s, now)
}

// applyIncremental applies an incremental fetch to its session.
func (c *Cache) applyIncremental(req *kmsg.FetchRequest, peer metadata.NodeID, now clock.Instant, out *Output) (*Session, error) {
	s := c.sessions[req.SessionID]
	switch {
	case s == nil || s.peer != peer:
		return nil, wire.ErrFetchSessionNotFound
	case s.epoch != req.SessionEpoch:
		return nil, fmt.Errorf("%w: %d, want %d", wire.ErrInvalidSessionEpoch, req.SessionEpoch, s.epoch)
	case s.usesTopicIDs != (req.Version >= topicIDVersion):
		return nil, wire.ErrSessionTopicID
	}
	c.update(s, req)
	c.removeForgotten(s, req)
	if s.size == 0 { // as in Kafka, an empty session is closed and the fetch is sessionless
		c.remove(s, out)
		s = &Session{peer: peer, full: true, isolation: req.IsolationLevel, rack: req.Rack}
		s.addUncached(req)
		return s, nil
	}
	c.touch(s, now)
	// The request may have added partitions. While the cache is too heavy, evict other sessions, and close
	// this one if there is none to evict. The rank passed to evict has id 0, which puts it just below this
	// session's own, so the session cannot evict itself by rank.
	for c.weight > c.cfg.Weight {
		if !c.evict(rank{privileged: peer != noPeer, size: s.size}, now, out) {
			c.remove(s, out)
			return nil, fmt.Errorf("%w: session exceeds the cache capacity", wire.ErrFetchSessionNotFound)
		}
	}
	// These two settings affect the result of every partition, so all must be read again.
	if s.isolation != req.IsolationLevel || s.rack != req.Rack {
		s.isolation, s.rack = req.IsolationLevel, req.Rack
		s.markAllReady()
	}
	s.full, s.delayed = false, false
	if s.epoch == lastEpoch {
		s.epoch = firstEpoch
	} else {
		s.epoch++
	}
	return s, nil
}

// update adds or updates the partitions that a request lists. If a partition is listed
// twice, the last occurrence wins.
func (c *Cache) update(s *Session, req *kmsg.FetchRequest) {
	before := s.size
	for i := range req.Topics {
		t := &req.Topics[i]
		if len(t.Partitions) == 0 {
			continue
		}
		topic := s.topic(keyOf(req.Version, t.TopicID, t.Topic), len(t.Partitions))
		for j := range t.Partitions {
			index, params := t.Partitions[j].Partition, s.fetchParamsOf(&t.Partitions[j])
			if e := topic.entries[index]; e != nil {
				e.update(params)
				continue
			}
			e := new(Entry)
			s.add(e, topic, index, params)
			topic.entries[index] = e
		}
	}
	c.stats.Partitions += s.size - before
	// The cache is charged its highest weight so far, because the
	// session's maps do not shrink.
	weight := s.size + s.topicsWeight + len(req.Rack)/nameBytesPerWeight
	c.weight += max(weight-s.peakWeight, 0)
	s.peakWeight = max(weight, s.peakWeight)
}

// topic returns the session's topic for key. If there is none, it adds one with capacity
// for the given number of partitions.
func (s *Session) topic(key topicKey, partitions int) *Topic {
	t := s.topics[key]
	if t == nil {
		t = &Topic{topicKey: key, entries: make(map[int32]*Entry, partitions)}
		s.topics[key] = t
		s.topicsWeight += key.weight()
	}
	return t
}

// removeForgotten removes the request's forgotten partitions from the session.
func (c *Cache) removeForgotten(s *Session, req *kmsg.FetchRequest) {
	before := s.size
	for i := range req.ForgottenTopics {
		t := &req.ForgottenTopics[i]
		topic := s.topics[keyOf(req.Version, t.TopicID, t.Topic)]
		if topic == nil {
			continue
		}
		for _, index := range t.Partitions {
			if e := topic.entries[index]; e != nil {
				delete(topic.entries, index)
				s.remove(e)
			}
		}
		if len(topic.entries) == 0 {
			delete(s.topics, topic.topicKey)
			s.topicsWeight -= topic.weight()
		}
	}
	c.stats.Partitions += s.size - before
}

// nameBytesPerWeight is the number of name bytes that weigh as much as one partition.
const nameBytesPerWeight = 128

func (k topicKey) weight() int { return 1 + len(k.Name)/nameBytesPerWeight }

// requestWeight returns the weight of the session that a request would create.
func requestWeight(req *kmsg.FetchRequest) int {
	weight := len(req.Rack) / nameBytesPerWeight
	for i := range req.Topics {
		t := &req.Topics[i]
		weight += keyOf(req.Version, t.TopicID, t.Topic).weight() + len(t.Partitions)
	}
	return weight
}

// Close closes a session that was temporary (id 0), or a cached one whose id never reached the fetcher.
func (c *Cache) Close(s *Session, out *Output) {
	if s.id != 0 {
		c.remove(s, out)
		return
	}
	s.close()
}

// remove removes a session from the cache.
func (c *Cache) remove(s *Session, out *Output) {
	assert.That(c.sessions[s.id] == s, "session: closed session is not in the cache")
	c.stats.Sessions--
	c.stats.Partitions -= s.size
	c.weight -= s.peakWeight
	c.removeFromTrees(s)
	c.lru.Remove(&s.lruLink)
	delete(c.sessions, s.id)
	s.close()
	out.Ended = append(out.Ended, s)
}
