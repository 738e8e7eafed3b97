package session

import "github.com/pawlbroker/pawl/broker/metadata"

// Followers calls f with each follower that fetches the partition and its latest fetch
// parameters. A follower that has started a new session may appear twice.
func (w *Watch) Followers(f func(node metadata.NodeID, params *Ask)) {
	for e := w.entries.Front(); e != nil; e = e.watchLink.Next() {
		if e.session.peer != noPeer {
			f(e.session.peer, &e.Ask)
		}
	}
}
