package session

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file implements the eviction rules that are listed on Cache. A session that has been idle for
// EvictAfter is evicted first. Otherwise the victim is the lowest ranked session in one of two trees of
// candidates:
//   - Cache.byAny has those that any session may evict: the sessions that were older than EvictAfter at their
//     last use.
//   - Cache.byPeers has those that a follower's session may evict: the same ones, and all consumers'
//     sessions.

// rank orders sessions for eviction, lowest first: consumers' sessions before followers', and then smaller
// ones before larger ones.
type rank struct {
	privileged bool  // the session is a follower's
	size       int   // number of partitions
	id         int32 // the session id, as a tie-breaker
}

func (r rank) compare(q rank) int {
	if r.privileged != q.privileged {
		if q.privileged {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(r.size, q.size), cmp.Compare(r.id, q.id))
}

// admit reports whether the session that a request would create fits in the cache. It
// evicts other sessions where that is needed and allowed.
func (c *Cache) admit(req *kmsg.FetchRequest, peer metadata.NodeID, now clock.Instant, out *Out) bool {
	weight, size := weigh(req), 0
	for i := range req.Topics {
		size += len(req.Topics[i].Partitions)
	}
	if c.cfg.Slots == 0 || weight > c.cfg.Weight {
		return false
	}
	// Real ids are positive, so with id 0 the new session loses a tie in privilege and size.
	for len(c.sessions) >= c.cfg.Slots || c.weight+weight > c.cfg.Weight {
		if !c.evict(rank{peer != noPeer, size, 0}, now, out) {
			return false
		}
	}
	return true
}

// evict evicts one session in favour of a session of rank r, and reports whether it found one. It prefers the
// least recently used session, if that has been idle for EvictAfter.
func (c *Cache) evict(r rank, now clock.Instant, out *Out) bool {
	victim := c.lru.Front()
	if victim == nil {
		return false
	}
	if now.Sub(victim.used) <= c.cfg.EvictAfter {
		// No session has been idle long enough. Take the lowest ranked candidate, unless it outranks r.
		tree := c.byAny
		if r.privileged {
			tree = c.byPeers
		}
		least, ok := tree.Min()
		if !ok || r.compare(least.rank) < 0 {
			return false
		}
		victim = least
	}
	c.stats.Evictions++
	c.end(victim, out)
	return true
}

// use records a use of the session: it moves it to the end of the LRU list, updates its rank, and adds it to
// the trees for which it now qualifies.
func (c *Cache) use(s *Session, now clock.Instant) {
	c.lru.MoveToBack(&s.lruLink)
	s.used = now
	if r := (rank{s.peer != noPeer, s.size, s.id}); r != s.rank {
		c.unrank(s) // the rank is the trees' key, so it must not change while s is in them
		s.rank = r
	}
	aged := now.Sub(s.created) > c.cfg.EvictAfter
	if !s.inByAny && aged {
		c.byAny.ReplaceOrInsert(s)
		s.inByAny = true
	}
	if !s.inByPeers && (aged || !s.rank.privileged) {
		c.byPeers.ReplaceOrInsert(s)
		s.inByPeers = true
	}
}

// unrank removes a session from the eviction trees.
func (c *Cache) unrank(s *Session) {
	if s.inByAny {
		c.byAny.Delete(s)
	}
	if s.inByPeers {
		c.byPeers.Delete(s)
	}
	s.inByAny, s.inByPeers = false, false
}
