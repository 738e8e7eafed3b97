package group

import (
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file deletes committed offsets, by appending their tombstones, for two reasons:
//
//   - An offset has expired: its retention has ended. The periodic expiryCheck finds these, by the rules of
//     eachExpiry. Retention is measured in wall time, so nothing expires while the node cannot trust its wall
//     clock. The time is then called unverified.
//   - An offset is orphaned: its topic has been deleted. deleteOrphans finds these after a topic deletion,
//     and after the shard has been loaded.
//
// Both use tombstoneOffsets, which does a limited amount of work in one call. A timer continues the rest.

// OffsetStats counts a shard's committed offsets.
type OffsetStats struct {
	Committed int    // currently stored
	Expired   uint64 // deleted by retention since the shard was loaded
	Orphaned  uint64 // deleted with their topic since the shard was loaded
}

// OffsetStats returns the shard's counts.
func (s *Shard) OffsetStats() OffsetStats { return s.cleanup.stats }

// offsetCleanup is the transient state for deleting expired and orphaned offsets.
type offsetCleanup struct {
	stats OffsetStats

	deletedTopics map[string]struct{} // names of deleted topics that may still have offsets
	scanAll       bool                // check all topics, since any may have been deleted before the load
}

// cleanupResumeDelay is the pause before a cleanup continues after reaching its size limit.
const cleanupResumeDelay = time.Millisecond

// markEmpty records that a group's last member left at the given time, from which the retention of its
// offsets counts. During a load it is called with the time in the group's records. If they have none,
// loadedOffsets calls it with the time of the load.
func (s *Shard) markEmpty(group string, at Moment) {
	if o := s.offsets[group]; o != nil {
		o.emptySince = at.Time()
		if at.WallUnverified {
			o.emptySince = never // the next expiry check replaces it with its own, verified time
		}
	}
}

// unverifiedRetry is how long an expiry check waits when the wall time is unverified.
const unverifiedRetry = time.Second

// postponeIfClockUnverified reschedules an expiry check if the wall time is unverified, and reports
// whether it did.
func (s *Shard) postponeIfClockUnverified(check timer, at Moment) bool {
	if at.WallUnverified {
		s.timer.Add(at.Now.Add(unverifiedRetry), check)
	}
	return at.WallUnverified
}

// loadedOffsets deletes the orphaned offsets of a loaded shard, and starts the periodic expiry
// check.
func (s *Shard) loadedOffsets(at Moment, out *Out) {
	for id, o := range s.offsets { //pawl:unordered each entry is updated independently
		if g := s.lookup(id); o.emptySince == 0 && g != nil && !g.hasMembers() {
			s.markEmpty(id, at)
		}
	}
	s.cleanup.scanAll = true
	s.deleteOrphans(at, out)
	s.timer.Add(at.Now.Add(max(s.cfg.RetentionCheck, cleanupResumeDelay)), expiryCheck{})
}

// topicsDeleted starts to delete the offsets of the topics that d deletes.
func (s *Shard) topicsDeleted(d metadata.Delta, at Moment, out *Out) {
	if len(d.Deleted) == 0 {
		return
	}
	if s.cleanup.deletedTopics == nil {
		s.cleanup.deletedTopics = map[string]struct{}{}
	}
	for _, t := range d.Deleted {
		s.cleanup.deletedTopics[t.Name] = struct{}{}
	}
	s.deleteOrphans(at, out)
}

// orphanCheck is the timer that continues an unfinished deleteOrphans.
type orphanCheck struct{}

func (orphanCheck) due(s *Shard, at Moment, out *Out) { s.deleteOrphans(at, out) }

// deleteOrphans tombstones the offsets of deleted topics. If they exceed the size limit of one call, it
// schedules an orphanCheck to continue.
func (s *Shard) deleteOrphans(at Moment, out *Out) {
	n, done := s.tombstoneOffsets(out, func(id string, o *groupOffsets, del func(t *topicOffsets, c *committedOffset) bool) {
		for i := range o.topics {
			t := &o.topics[i]
			_, nameDeleted := s.cleanup.deletedTopics[t.name]
			if !nameDeleted && !s.cleanup.scanAll {
				continue
			}
			for j := range t.partitions {
				if c := &t.partitions[j]; s.isOrphan(t.name, nameDeleted, c) && !del(t, c) {
					return
				}
			}
		}
	})
	s.cleanup.stats.Orphaned += uint64(n.offsets)
	if !done {
		s.timer.Add(at.Now.Add(cleanupResumeDelay), orphanCheck{})
		return
	}
	s.cleanup.deletedTopics, s.cleanup.scanAll = nil, false
}

// isOrphan reports whether the topic that c was committed for has been deleted. nameDeleted says that a topic
// with c's topic name has just been deleted.
//
// An offset from an old record has no topic id, so only the name can decide. Any other offset is orphaned if
// the image lists its topic id as deleted. The image remembers only recent deletions, so this can miss an
// orphan. Clients do not see such an offset, and it expires in the end.
func (s *Shard) isOrphan(name string, nameDeleted bool, c *committedOffset) bool {
	if c.topic == (metadata.TopicID{}) {
		_, ok := s.image.Topic(name)
		return nameDeleted || !ok
	}
	return s.image.Deleted(c.topic)
}

// expiryCheck is the periodic timer that deletes expired offsets.
type expiryCheck struct{}

func (expiryCheck) due(s *Shard, at Moment, out *Out) {
	if s.postponeIfClockUnverified(expiryCheck{}, at) {
		return
	}
	n, done := s.tombstoneOffsets(out, func(id string, o *groupOffsets, del func(t *topicOffsets, c *committedOffset) bool) {
		// The group became empty while the wall time was unverified, so its retention starts now.
		if o.emptySince == never {
			o.emptySince = at.Time()
		}
		s.eachExpiry(id, o, func(t *topicOffsets, c *committedOffset, expires record.Timestamp) bool {
			// Skip an offset that has not expired. Delete any other, and stop if del says so.
			return expires > at.Time() || del(t, c)
		})
	})
	if n.offsets > 0 {
		s.cleanup.stats.Expired += uint64(n.offsets)
		out.Lines = append(out.Lines, Line{Level: slog.LevelInfo, Text: "committed offsets expired", Attrs: []slog.Attr{
			slog.Int("offsets", n.offsets), slog.Int("groups", n.groups), slog.String("group", n.firstGroup),
		}})
	}
	wait := max(s.cfg.RetentionCheck, cleanupResumeDelay)
	if done {
		// Release the memory of deleted groups and offsets.
		s.shrink()
	} else {
		wait = cleanupResumeDelay
	}
	s.timer.Add(at.Now.Add(wait), expiryCheck{})
}

// firstExpiry returns when a group's first offset expires if nothing changes, or never.
func (s *Shard) firstExpiry(id string) record.Timestamp {
	first := never
	if o := s.offsets[id]; o != nil {
		s.eachExpiry(id, o, func(_ *topicOffsets, _ *committedOffset, expires record.Timestamp) bool {
			first = min(first, expires)
			return true
		})
	}
	return first
}

// eachExpiry calls yield with the expiry time of each offset of a group that can expire, until
// yield returns false.
//
// A retention time that the client requested (OffsetCommit before version 5) takes precedence.
// Other offsets are kept for offsets.retention.minutes after their commit, or after the group's
// last member left if that is later. While the group has members, only the offsets of topics
// without a subscriber expire.
//
// Source: KIP-211.
func (s *Shard) eachExpiry(id string, o *groupOffsets, yield func(t *topicOffsets, c *committedOffset, expires record.Timestamp) bool) {
	g := s.lookupOrSimple(id)
	members := g.hasMembers()
	// Members that are not consumers may use any topic, so nothing expires.
	if members && !g.usesConsumerProtocol() {
		return
	}
	for i := range o.topics {
		t := &o.topics[i]
		topic, _ := s.image.Topic(t.name)
		subscribed := members && g.subscribes(t.name)
		for j := range t.partitions {
			c := &t.partitions[j]
			// Two kinds of offset do not expire: one of a subscribed topic, unless it was committed for a
			// deleted topic of the same name, and one whose partition has a commit pending in a transaction.
			if subscribed && c.belongsTo(topic) || o.isUnstable(t.name, c.index) {
				continue
			}
			from := c.commitTime
			if !members {
				from = max(from, o.emptySince)
			}
			expires := addDuration(from, s.cfg.Retention)
			if c.expireTime != record.NoTimestamp {
				expires = c.expireTime
			}
			if !yield(t, c, expires) {
				return
			}
		}
	}
}

// deletedOffsets counts the tombstones of one call of tombstoneOffsets.
type deletedOffsets struct {
	offsets, groups int
	firstGroup      string // the lowest id of the affected groups
}

// tombstoneOffsets appends tombstones for the offsets that find selects, ordered by group, topic and
// partition. find is called for one group at a time, and up to twice for each. It passes each offset to be
// deleted to del, and must stop when del returns false.
//
// At half a batch, tombstoneOffsets stops and reports that it is not done: the deletion need not be atomic,
// and other operations need room too.
func (s *Shard) tombstoneOffsets(out *Out, find func(id string, o *groupOffsets, del func(t *topicOffsets, c *committedOffset) bool)) (n deletedOffsets, done bool) {
	// First find the groups with anything to delete, so that only their ids need sorting.
	var ids []string
	for id, o := range s.offsets { //pawl:unordered sorted below
		find(id, o, func(*topicOffsets, *committedOffset) bool {
			ids = append(ids, id)
			return false
		})
	}
	if len(ids) == 0 {
		return deletedOffsets{}, true
	}
	slices.Sort(ids)
	n.firstGroup = ids[0]
	size := batchOverhead
	for _, id := range ids {
		before := n.offsets
		find(id, s.offsets[id], func(t *topicOffsets, c *committedOffset) bool {
			r := Record{Key: encodeOffsetKey(offsetKey{id, t.name, c.index})}
			if size += r.sizeInBatch(); size > s.cfg.MaxRecordBytes/2 && n.offsets > 0 {
				return false
			}
			n.offsets++
			out.Records = append(out.Records, r)
			return true
		})
		if n.offsets > before {
			n.groups++
		}
		if size > s.cfg.MaxRecordBytes/2 {
			return n, false
		}
	}
	return n, true
}
