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
//   - Cache.evictableByAll has those that any session may evict: the sessions that were older than EvictAfter at their
//     last use.
//   - Cache.evictableByPrivileged has those that a follower's session may evict: the same ones, and all consumers'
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

// makeRoom evicts sessions, where that is needed and allowed, and reports whether the session that req would create
// then fits in the cache. The cache limits the number of sessions (Slots) and their total weight, an estimate of their
// memory in units of one partition. peer is the follower that sent req, or noPeer for a consumer.
func (c *Cache) makeRoom(req *kmsg.FetchRequest, peer metadata.NodeID, now clock.Instant, out *Output) bool {
	weight, size := requestWeight(req), 0
	for i := range req.Topics {
		size += len(req.Topics[i].Partitions)
	}
	if c.cfg.Slots == 0 || weight > c.cfg.Weight {
		return false
	}
	// Real ids are positive, so with id 0 the new session loses a tie in privilege and size.
	for len(c.sessions) >= c.cfg.Slots || c.weight+weight > c.cfg.Weight {
		if !c.evict(rank{privileged: peer != noPeer, size: size}, now, out) {
			return false
		}
	}
	return true
}

// evict evicts one session in favour of a session of rank r, and reports whether it found one. It prefers the
// least recently used session, if that has been idle for EvictAfter.
func (c *Cache) evict(r rank, now clock.Instant, out *Output) bool {
	victim := c.lru.Front()
	if victim == nil {
		return false
	}
	if now.Sub(victim.lastUsedAt) <= c.cfg.EvictAfter {
		// No session has been idle long enough. Take the lowest ranked candidate, unless it outranks r.
		tree := c.evictableByAll
		if r.privileged {
			tree = c.evictableByPrivileged
		}
		least, ok := tree.Min()
		if !ok || r.compare(least.rank) < 0 {
			return false
		}
		victim = least
	}
	c.stats.Evictions++
	c.remove(victim, out)
	return true
}

// touch records a use of the session: it moves it to the end of the LRU list, updates its rank, and adds it to
// the trees for which it now qualifies.
func (c *Cache) touch(s *Session, now clock.Instant) {
	c.lru.MoveToBack(&s.lruLink)
	s.lastUsedAt = now
	r := rank{privileged: s.peer != noPeer, size: s.size, id: s.id}
	if r != s.rank {
		c.removeFromTrees(s) // the rank is the trees' key, so it must not change while s is in them
		s.rank = r
	}
	aged := now.Sub(s.createdAt) > c.cfg.EvictAfter
	if !s.evictableByAll && aged {
		c.evictableByAll.ReplaceOrInsert(s)
		s.evictableByAll = true
	}
	if !s.evictableByPrivileged && (aged || !s.rank.privileged) {
		c.evictableByPrivileged.ReplaceOrInsert(s)
		s.evictableByPrivileged = true
	}
}

// removeFromTrees removes a session from the eviction trees.
func (c *Cache) removeFromTrees(s *Session) {
	if s.evictableByAll {
		c.evictableByAll.Delete(s)
	}
	if s.evictableByPrivileged {
		c.evictableByPrivileged.Delete(s)
	}
	s.evictableByAll, s.evictableByPrivileged = false, false
}
