package offsets

import (
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// OffsetStats counts a shard's committed offsets.
type OffsetStats struct {
	Committed int    // currently stored
	Expired   uint64 // deleted by retention since the shard was loaded
	Orphaned  uint64 // deleted with their topic since the shard was loaded
}

// OffsetStats returns the shard's counts.
func (s *Store) OffsetStats() OffsetStats { return s.cleanup.stats }

// offsetCleanup is the transient state for deleting expired and orphaned offsets.
type offsetCleanup struct {
	stats OffsetStats

	deletedTopics map[string]struct{} // names of deleted topics that may still have offsets
	scanAll       bool                // check all topics, since any may have been deleted before the load

	copyHolds map[metadata.TopicID]copyHold // of the topics with copied offsets

	moveBlocked bool // an offset of a renamed topic waits for a transaction
	moveDue     bool // a timer will call moveOffsets
}

// cleanupResumeDelay is the pause before a cleanup continues after reaching its size limit.
const cleanupResumeDelay = time.Millisecond

// MarkEmpty records that a group's last member left at the given time, from which the retention of its
// offsets counts. During a load it is called with the time in the group's records. If they have none,
// Start calls it with the time of the load.
func (s *Store) MarkEmpty(group string, at shard.Moment) {
	if o := s.byGroup[group]; o != nil {
		o.emptySince = at.Time()
		if at.WallUnverified {
			o.emptySince = neverExpires // the next expiry check replaces it with its own, verified time
		}
	}
}

// Start deletes the orphaned offsets of a loaded shard, and starts the periodic expiry
// check.
func (s *Store) Start(at shard.Moment, out *shard.Out) {
	for id, o := range s.byGroup { //pawl:unordered each entry is updated independently
		if g := s.shard.Lookup(id); o.emptySince == 0 && g != nil && !g.HasMembers() {
			s.MarkEmpty(id, at)
		}
	}
	s.cleanup.scanAll = true
	s.deleteOrphans(at, out)
	if s.shard.Image.FeatureLevel() >= metadata.LevelSafeguards {
		out.AfterReplay(s.moveOffsets, at)
	}
	s.shard.Timers.Add(at.Now.Add(max(s.shard.Config.RetentionCheck, cleanupResumeDelay)), expiryCheck{s})
}

// topicsDeleted starts to delete the offsets of the topics that d deletes.
func (s *Store) topicsDeleted(d metadata.Delta, at shard.Moment, out *shard.Out) {
	if len(d.Deleted) == 0 {
		return
	}
	if s.cleanup.deletedTopics == nil {
		s.cleanup.deletedTopics = map[string]struct{}{}
	}
	for _, t := range d.Deleted {
		s.cleanup.deletedTopics[t.Name] = struct{}{}
		// Offsets that have been in the trash may have another key.
		s.cleanup.scanAll = s.cleanup.scanAll || t.InTrash()
	}
	s.deleteOrphans(at, out)
}

// orphanCheck is the timer that continues an unfinished deleteOrphans.
type orphanCheck struct{ store *Store }

func (check orphanCheck) Fire(at shard.Moment, out *shard.Out) { check.store.deleteOrphans(at, out) }

// deleteOrphans tombstones the offsets of deleted topics. If they exceed the size limit of one call, it
// schedules an orphanCheck to continue.
func (s *Store) deleteOrphans(at shard.Moment, out *shard.Out) {
	deleted, done := s.tombstoneOffsets(out, s.findOrphans)
	s.cleanup.stats.Orphaned += uint64(deleted.offsets)
	if !done {
		s.shard.Timers.Add(at.Now.Add(cleanupResumeDelay), orphanCheck{s})
		return
	}
	s.cleanup.deletedTopics, s.cleanup.scanAll = nil, false
}

// findOrphans is the offsetFinder for the offsets of deleted topics.
func (s *Store) findOrphans(_ string, offsets *groupOffsets, remove offsetVisitor) {
	for i := range offsets.blocks {
		block := &offsets.blocks[i]
		_, nameDeleted := s.cleanup.deletedTopics[block.topic]
		if !nameDeleted && !s.cleanup.scanAll {
			continue
		}
		for j := range block.partitions {
			offset := &block.partitions[j]
			if !s.isOrphan(block.topic, nameDeleted, offset) {
				continue
			}
			if more := remove(block, offset); !more {
				return
			}
		}
	}
}

// isOrphan reports whether the topic that c was committed for has been deleted. nameDeleted says that a topic
// with c's topic name has just been deleted.
//
// An offset from an old record has no topic id, so only the name can decide. Any other offset is orphaned if
// the image lists its topic id as deleted. The image remembers only recent deletions, so this can miss an
// orphan. Clients do not see such an offset, and it expires in the end.
func (s *Store) isOrphan(name string, nameDeleted bool, c *committedOffset) bool {
	if c.topicID == (metadata.TopicID{}) {
		_, ok := s.shard.Image.Topic(name)
		return nameDeleted || !ok
	}
	return s.shard.Image.Deleted(c.topicID)
}

// expiryCheck is the periodic timer that deletes expired offsets.
type expiryCheck struct{ store *Store }

func (check expiryCheck) Fire(at shard.Moment, out *shard.Out) {
	s := check.store
	if s.shard.PostponeIfClockUnverified(expiryCheck{s}, at) {
		return
	}
	s.holdCopies(at.Time())
	deleted, done := s.tombstoneOffsets(out, func(id string, offsets *groupOffsets, remove offsetVisitor) {
		// The group became empty while the wall time was unverified, so its retention starts now.
		if offsets.emptySince == neverExpires {
			offsets.emptySince = at.Time()
		}
		s.eachExpiry(id, offsets, func(block *offsetBlock, offset *committedOffset, expires record.Timestamp) bool {
			if expires > at.Time() {
				return true
			}
			return remove(block, offset)
		})
	})
	if deleted.offsets > 0 {
		s.cleanup.stats.Expired += uint64(deleted.offsets)
		out.Lines = append(out.Lines, shard.Line{Level: slog.LevelInfo, Text: "committed offsets expired", Attrs: []slog.Attr{
			slog.Int("offsets", deleted.offsets), slog.Int("groups", deleted.groups), slog.String("group", deleted.firstGroup),
		}})
	}
	wait := max(s.shard.Config.RetentionCheck, cleanupResumeDelay)
	if done {
		s.shard.Shrink(out)
	} else {
		wait = cleanupResumeDelay
	}
	s.shard.Timers.Add(at.Now.Add(wait), expiryCheck{s})
}

// firstExpiry returns when a group's first offset expires if nothing changes, or neverExpires.
func (s *Store) firstExpiry(id string) record.Timestamp {
	first := neverExpires
	if o := s.byGroup[id]; o != nil {
		s.eachExpiry(id, o, func(_ *offsetBlock, _ *committedOffset, expires record.Timestamp) bool {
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
func (s *Store) eachExpiry(id string, offsets *groupOffsets, yield func(block *offsetBlock, offset *committedOffset, expires record.Timestamp) bool) {
	g := s.shard.LookupOrSimple(id)
	hasMembers := g.HasMembers()
	// Members that are not consumers may use any topic, so nothing expires.
	if hasMembers && !g.UsesConsumerProtocol() {
		return
	}
	for i := range offsets.blocks {
		block := &offsets.blocks[i]
		topic, _ := s.shard.Image.Topic(block.topic)
		subscribed := hasMembers && g.Subscribes(block.topic)
		for j := range block.partitions {
			offset := &block.partitions[j]
			// Two kinds of offset do not expire: one of a subscribed topic, unless it was committed for a
			// deleted topic of the same name, and one whose partition has a commit pending in a transaction.
			if (subscribed && offset.belongsTo(topic)) || offsets.hasPendingOffset(block.topic, offset.partition) {
				continue
			}
			if s.isParked(block.topic, offset.topicID) {
				continue
			}
			retentionStart := offset.commitTime
			if !hasMembers {
				retentionStart = max(retentionStart, offsets.emptySince)
			}
			if offset.expireTime == copiedByLink {
				retentionStart = max(retentionStart, s.cleanup.copyHolds[offset.topicID].since)
			}
			expires := addDuration(retentionStart, s.shard.Retention())
			if offset.expireTime != record.NoTimestamp && offset.expireTime != copiedByLink {
				expires = offset.expireTime
			}
			if !yield(block, offset, expires) {
				return
			}
		}
	}
}

// deletionCounts counts the tombstones of one call of tombstoneOffsets.
type deletionCounts struct {
	offsets, groups int
	firstGroup      string // the lowest id of the affected groups
}

// offsetFinder passes to remove each offset of one group that is to be deleted, until remove returns false.
type offsetFinder func(group string, offsets *groupOffsets, remove offsetVisitor)

type offsetVisitor func(block *offsetBlock, offset *committedOffset) (more bool)

// tombstoneOffsets appends tombstones for the offsets that find selects, ordered by group, topic and
// partition. It calls find up to twice for each group.
//
// At half a batch, tombstoneOffsets stops and reports that it is not done: the deletion need not be atomic,
// and other operations need room too.
func (s *Store) tombstoneOffsets(out *shard.Out, find offsetFinder) (deleted deletionCounts, done bool) {
	// First find the groups with anything to delete, so that only their ids need sorting.
	var ids []string
	for id, offsets := range s.byGroup { //pawl:unordered sorted below
		find(id, offsets, func(*offsetBlock, *committedOffset) bool {
			ids = append(ids, id)
			return false
		})
	}
	if len(ids) == 0 {
		return deletionCounts{}, true
	}
	slices.Sort(ids)
	deleted.firstGroup = ids[0]
	size := shard.BatchOverhead
	for _, id := range ids {
		before := deleted.offsets
		find(id, s.byGroup[id], func(block *offsetBlock, offset *committedOffset) bool {
			r := shard.Record{Key: encodeOffsetKey(offsetKey{id, block.topic, offset.partition})}
			size += shard.SizeInBatch(r)
			if size > s.shard.Config.MaxRecordBytes/2 && deleted.offsets > 0 {
				return false
			}
			deleted.offsets++
			out.Records = append(out.Records, r)
			return true
		})
		if deleted.offsets > before {
			deleted.groups++
		}
		if size > s.shard.Config.MaxRecordBytes/2 {
			return deleted, false
		}
	}
	return deleted, true
}
