package share

import "time"

// Settings are the effective settings of a share group.
type Settings struct {
	LockDuration  time.Duration
	DeliveryLimit int16
	MaxLocks      int64 // share.partition.max.record.locks
	ReadCommitted bool
	FromEarliest  bool // share.auto.offset.reset is earliest
	DeadLetters   bool // the group has a dead-letter topic
	CopyRecords   bool // dead letters have the key and value
	Backoff       Backoff
}

// groupSettings summarizes all the settings that a group has had. Nodes learn of a change at different times, so
// each check assumes the value that permits the most.
type groupSettings struct {
	known              bool
	minLockDuration    time.Duration
	minLimit, maxLimit int16
	minBackoff         Backoff
	minMaxLocks        int64

	everReadCommitted, everReadUncommitted bool
	everFromLatest                         bool
	everWithoutDeadLetters                 bool
	everWithoutCopies                      bool
	everWithBackoff                        bool
}

func (c *Checker) group(id string) *groupSettings {
	if c.groups[id] == nil {
		c.groups[id] = &groupSettings{}
	}
	return c.groups[id]
}

// Configured records settings that a node may apply to a group. It must be called before the group's first exchange.
func (c *Checker) Configured(group string, s Settings) {
	g := c.group(group)
	if !g.known {
		*g = groupSettings{known: true, minLockDuration: s.LockDuration, minLimit: s.DeliveryLimit, minBackoff: s.Backoff, minMaxLocks: s.MaxLocks}
	}
	g.minBackoff.Initial = min(g.minBackoff.Initial, s.Backoff.Initial)
	g.minBackoff.Max = min(g.minBackoff.Max, s.Backoff.Max)
	g.minLockDuration = min(g.minLockDuration, s.LockDuration)
	g.minMaxLocks = min(g.minMaxLocks, s.MaxLocks)
	g.everWithBackoff = g.everWithBackoff || s.Backoff != Backoff{}
	g.minLimit = min(g.minLimit, s.DeliveryLimit)
	g.maxLimit = max(g.maxLimit, s.DeliveryLimit)
	g.everReadCommitted = g.everReadCommitted || s.ReadCommitted
	g.everReadUncommitted = g.everReadUncommitted || !s.ReadCommitted
	g.everFromLatest = g.everFromLatest || !s.FromEarliest
	g.everWithoutDeadLetters = g.everWithoutDeadLetters || !s.DeadLetters
	g.everWithoutCopies = g.everWithoutCopies || !s.CopyRecords
}
