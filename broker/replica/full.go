package replica

import "github.com/pawlbroker/pawl/broker/metadata"

func (n *Node) diskFull(id metadata.NodeID) bool {
	b, _ := n.broker(id)
	return b.DiskFull
}

// excludes reports whether a follower belongs outside the ISR because its disk is
// full. It stays if the others are too few: writes stop either way, and with a
// complete ISR reads and offset commits continue.
func (g *reign) excludes(f *follower, n *Node) bool {
	if !n.diskFull(f.node) || n.diskFull(n.Self) {
		return false
	}
	healthy := 1
	for i := range g.followers {
		if other := &g.followers[i]; other.inSync && !n.diskFull(other.node) {
			healthy++
		}
	}
	return healthy >= g.minISR
}
