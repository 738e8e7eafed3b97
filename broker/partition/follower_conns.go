package partition

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
)

// followerConns tracks which brokers can fetch from this one. A broker counts as connected from its second Fetch on one
// connection, which shows that it has received a response, until that connection ends.
type followerConns struct {
	*local.Catalog
	isr   *isrManager
	conns []followerConn
}

// followerConn is the connection of a broker's latest Fetch.
type followerConn struct {
	node metadata.NodeID
	conn uint64
}

func (c *followerConns) fetched(node metadata.NodeID, conn uint64) {
	isKnown := slices.Contains(c.conns, followerConn{node, conn})
	if !isKnown {
		c.conns = slices.DeleteFunc(c.conns, func(f followerConn) bool { return f.node == node })
		c.conns = append(c.conns, followerConn{node, conn})
	}
	c.setConnected(node, isKnown)
}

func (c *followerConns) closed(conn uint64) {
	if i := slices.IndexFunc(c.conns, func(f followerConn) bool { return f.conn == conn }); i >= 0 {
		c.setConnected(c.conns[i].node, false)
		c.conns = slices.Delete(c.conns, i, i+1)
	}
}

func (c *followerConns) setConnected(node metadata.NodeID, connected bool) {
	if changed := c.SetConnected(node, connected); changed {
		for _, p := range c.SortedPartitions() {
			c.isr.schedule(p) // a follower may now leave the ISR sooner
		}
	}
}
