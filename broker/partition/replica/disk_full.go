package replica

import "github.com/pawlbroker/pawl/broker/metadata"

func (n *Node) diskFull(id metadata.NodeID) bool {
	b, _ := n.broker(id)
	return b.DiskFull
}

// excludedForFullDisk reports whether a follower belongs outside the ISR because its disk
// is full. The follower stays if the ISR would fall below the minimum without it: writes
// stop either way, and with a complete ISR reads and offset commits continue.
func (ls *leaderState) excludedForFullDisk(f *followerProgress, n *Node) bool {
	if !n.diskFull(f.node) || n.diskFull(n.Self) {
		return false
	}
	inSyncWithSpace := 1 // the leader
	for i := range ls.followers {
		if other := &ls.followers[i]; other.inSync && !n.diskFull(other.node) {
			inSyncWithSpace++
		}
	}
	return inSyncWithSpace >= ls.minISR
}
