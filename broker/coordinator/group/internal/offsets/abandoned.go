package offsets

// An empty group whose offsets expire skips its unread records when it returns. A coordinator cannot tell when a
// partition has lost the record at an offset, which may not even be written yet. So by default an offset that Kafka
// would expire only becomes abandoned: monitoring ignores it, and it expires if the shard has too many newer ones.

import (
	"cmp"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// offsetsPerAbandonedGroup times the limit on abandoned groups is the limit on their offsets.
const offsetsPerAbandonedGroup = 100

// outlastsRetention reports whether an offset of an empty group becomes abandoned instead of expiring. That excludes
// one for a deleted topic, one whose client has chosen a retention, and a copy that a link's source has dropped.
func (s *Store) outlastsRetention(topic *metadata.Topic, c *committedOffset) bool {
	if !s.shard.KeepsOffsets() || !c.belongsTo(topic) {
		return false
	}
	return c.expireTime == record.NoTimestamp || c.expireTime == copiedByLink && !topic.Mirror.ReadOnly()
}

// isAbandoned reports whether an offset that was committed at a time was abandoned by the last expiry check.
func (s *Store) isAbandoned(group string, o *groupOffsets, commitTime record.Timestamp) bool {
	isOld := s.shard.KeepsOffsets() && addDuration(max(commitTime, o.emptySince), s.shard.Retention()) <= s.cleanup.checkedAt
	return isOld && !s.shard.LookupOrSimple(group).HasMembers()
}

// IsAbandoned reports whether a group has offsets, all of which are abandoned.
func (s *Store) IsAbandoned(group string) bool {
	o := s.byGroup[group]
	return o != nil && len(o.pending) == 0 && s.isAbandoned(group, o, o.lastCommit)
}

// abandonedGroup is a group with abandoned offsets.
type abandonedGroup struct {
	since   record.Timestamp // when the last of them was abandoned
	offsets int
}

// abandonedGroups selects the newest groups that fit a shard's part of the limits.
type abandonedGroups struct {
	kept    []abandonedGroup // newest first
	offsets int              // of kept
	// expireUntil is the time up to which abandoned offsets do not fit, or 0.
	expireUntil record.Timestamp
}

// countAbandoned adds a group to a, if it has offsets that are abandoned by now.
func (s *Store) countAbandoned(a *abandonedGroups, id string, o *groupOffsets, now record.Timestamp) {
	var g abandonedGroup
	s.eachExpiry(id, o, func(_ *offsetBlock, _ *committedOffset, e expiry) bool {
		if e.abandons && e.at <= now && e.at > a.expireUntil {
			g = abandonedGroup{max(g.since, e.at), g.offsets + 1}
		}
		return true
	})
	if g.offsets == 0 {
		return
	}
	i, _ := slices.BinarySearchFunc(a.kept, g, func(x, y abandonedGroup) int { return cmp.Compare(y.since, x.since) })
	a.kept, a.offsets = slices.Insert(a.kept, i, g), a.offsets+g.offsets

	maxGroups := s.shard.Config.MaxAbandoned
	if t, ok := s.shard.Image.Topic(metadata.ConsumerOffsets); ok {
		maxGroups = max(maxGroups/int(t.Partitions), 1)
	}
	for len(a.kept) > maxGroups || a.offsets > maxGroups*offsetsPerAbandonedGroup {
		oldest := a.kept[len(a.kept)-1]
		a.kept, a.offsets = a.kept[:len(a.kept)-1], a.offsets-oldest.offsets
		a.expireUntil = max(a.expireUntil, oldest.since)
	}
}
