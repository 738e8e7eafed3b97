package replication

import "github.com/pawlbroker/pawl/broker/metadata"

// QuorumLost records that a majority of the metadata quorum's voters has lost its disks. The emptied nodes may
// then bootstrap a new quorum, which uses the terms and offsets of the lost one again. So the checks that those
// are unique exempt all that have been used so far. The recovered quorum, which later replaces both, has greater
// terms and offsets.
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

// HasLostQuorum reports whether QuorumLost was called.
func (c *Checker) HasLostQuorum() bool { return c.lostQuorumOffset > 0 }
