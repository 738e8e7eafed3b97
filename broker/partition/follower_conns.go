package partition

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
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

// cutOff reports whether this broker is cut off from the followers of some partition.
func (c *followerConns) cutOff(now clock.Instant) bool {
	disconnected := 0
	for _, b := range c.Node.Brokers {
		if b.Disconnected && b.Active && b.ID != c.Node.Self && !c.Image.DedicatedController(b.ID) {
			disconnected++
		}
	}
	const fewest = 2 // a single follower can be removed, or could not commit alone either
	return disconnected >= fewest && slices.ContainsFunc(c.SortedPartitions(), func(p *local.Partition) bool {
		return p.Replica.CutOff(c.NodeFor(p), now)
	})
}
