package replication

import "github.com/pawlbroker/pawl/broker/metadata"

// QuorumLost records that a majority of the voters has lost its disks. Empty nodes may then
// bootstrap a quorum that repeats the terms and offsets of the lost one, until a recovered
// quorum, whose terms and offsets are greater, supersedes both.
func (c *Checker) QuorumLost() {
	c.lostOffset = c.newest.Offset()
	for term := range c.terms { //pawl:unordered a maximum
		c.lostTerm = max(c.lostTerm, term)
	}
}

// BeforeRecovery reports whether metadata at an offset is that of the lost quorum or of a
// bootstrapped one, and not of the recovered quorum.
func (c *Checker) BeforeRecovery(at metadata.Offset) bool {
	return c.lostOffset > 0 && at <= c.lostOffset
}
