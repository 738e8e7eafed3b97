package ownership

import (
	"github.com/pawlbroker/pawl/broker/clock"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use Checker.
type Judge = Checker

// Deprecated: Use Confirmation.
type Told = Confirmation

// Deprecated: Use CommitAccepted.
func (c *Checker) Commits(m Member, resp Confirmation, index int32, sentAt clock.Instant) {
	c.CommitAccepted(m, resp, index, sentAt)
}

// Deprecated: Use Revoking.
func (c *Checker) Drops(m Member, partitions []int32) { c.Revoking(m, partitions) }

// Deprecated: Use Evicted.
func (c *Checker) Expelled(m Member, resp Confirmation, received clock.Instant, errorName string) {
	c.Evicted(m, resp, received, errorName)
}

// Deprecated: Use Assigned.
func (c *Checker) Holds(m Member, resp Confirmation, partitions []int32) {
	c.Assigned(m, resp, partitions)
}

// Deprecated: Use Leaving.
func (c *Checker) Leaves(m Member) { c.Leaving(m) }

// Deprecated: Use RejoiningStatic.
func (c *Checker) Replaces(m Member) { c.RejoiningStatic(m) }
