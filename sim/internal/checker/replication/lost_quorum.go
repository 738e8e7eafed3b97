package replication

import "github.com/pawlbroker/pawl/broker/metadata"

// QuorumLost records that a majority of the voters has lost its disks. Empty nodes may then
// bootstrap a quorum that repeats the terms and offsets of the lost one, until a recovered
// quorum, whose terms and offsets are greater, supersedes both.
func (c *Checker) QuorumLost() {
	c.lostQuorumOffset = c.newestImage.Offset()
	for term := range c.raftLeaders { //pawl:unordered a maximum
		c.lostQuorumTerm = max(c.lostQuorumTerm, term)
	}
}

// BeforeRecovery reports whether metadata at an offset is that of the lost quorum or of a
// bootstrapped one, and not of the recovered quorum.
func (c *Checker) BeforeRecovery(offset metadata.Offset) bool {
	return c.lostQuorumOffset > 0 && offset <= c.lostQuorumOffset
}
