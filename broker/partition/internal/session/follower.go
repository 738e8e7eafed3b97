package session

import "github.com/pawlbroker/pawl/broker/metadata"

// CloseFollower closes all cached sessions of a follower.
func (c *Cache) CloseFollower(node metadata.NodeID, out *Output) {
	for s := c.lru.Front(); s != nil; {
		next := s.lruLink.Next()
		if s.peer == node {
			c.remove(s, out)
		}
		s = next
	}
}

// Followers calls f with each follower that fetches the partition and its latest fetch
// parameters. A follower that has started a new session may appear twice.
func (w *Watch) Followers(f func(node metadata.NodeID, params *FetchParams)) {
	for e := w.entries.Front(); e != nil; e = e.watchLink.Next() {
		if e.session.peer != noPeer {
			f(e.session.peer, &e.FetchParams)
		}
	}
}
