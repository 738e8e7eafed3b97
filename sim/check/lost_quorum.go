package check

// QuorumLost says that a majority of the voters has lost its disks. Empty nodes may then bootstrap
// a quorum that repeats the terms and offsets of the lost one, until a recovered quorum, whose
// terms and offsets are greater, supersedes both.
func (c *Checker) QuorumLost() {
	c.lostOffset = c.newest.Offset()
	for term := range c.terms { //pawl:unordered a maximum
		c.lostTerm = max(c.lostTerm, term)
	}
}

// outsideRecoveredQuorum reports whether a node's metadata is from the lost quorum or a
// bootstrapped one. The recovered quorum has then yet to learn that the node's disk is new.
func (c *Checker) outsideRecoveredQuorum(n *node) bool {
	return c.lostOffset > 0 && n.image <= c.lostOffset
}
