package offsets

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Offsets are keyed by topic name, and the name of a topic in the trash is free for a new topic. So its offsets are
// parked under a key that has only its id, and an undelete moves them to the name that it then has. Offsets never move
// straight from one name to another, so two topics can swap names.

// moveOffsets moves the offsets of renamed topics, before the shard handles another request.
func (s *Store) moveOffsets(at shard.Moment, out *shard.Out) {
	s.cleanup.moveBlocked = false
	s.moveOffsetsTo(s.parkingName, out)
	out.AfterReplay(func(_ shard.Moment, out *shard.Out) { s.moveOffsetsTo(s.undeletedName, out) }, at)
}

// parkingName returns where to park an offset that is stored under a name that its topic no longer has, or "".
func (s *Store) parkingName(stored string, id metadata.TopicID) string {
	if t, ok := s.shard.Image.TopicByID(id); ok && t.Name != stored && !metadata.IsTrashName(stored) {
		return metadata.TrashName("", id)
	}
	return ""
}

// undeletedName returns the name of a parked offset's topic if that has left the trash, or "".
func (s *Store) undeletedName(stored string, id metadata.TopicID) string {
	if metadata.IsTrashName(stored) {
		if t, ok := s.shard.Image.LiveTopicByID(id); ok {
			return t.Name
		}
	}
	return ""
}

// isParked reports whether an offset waits for an undelete, and so must not expire.
func (s *Store) isParked(stored string, id metadata.TopicID) bool {
	if !metadata.IsTrashName(stored) {
		return false
	}
	_, ok := s.shard.Image.TopicByID(id)
	return ok
}

// moveOffsetsTo moves each offset for which destination returns a name. The copy precedes the tombstone, so the next
// coordinator can finish a move. A key with a pending commit is left alone, since either record would cancel that.
func (s *Store) moveOffsetsTo(destination func(stored string, id metadata.TopicID) string, out *shard.Out) {
	records := map[string][]shard.Record{}
	var groups []string
	for group, offsets := range s.byGroup { //pawl:unordered sorted below
		for _, block := range offsets.blocks {
			for i := range block.partitions {
				c := &block.partitions[i]
				to := destination(block.topic, c.topicID)
				if to == "" {
					continue
				}
				if offsets.hasPendingOffset(block.topic, c.partition) || offsets.hasPendingOffset(to, c.partition) {
					s.cleanup.moveBlocked = true
					continue
				}
				// A commit since the undelete is newer than the parked offset.
				if other := offsets.get(to, c.partition); other == nil || other.topicID != c.topicID || metadata.IsTrashName(to) {
					records[group] = append(records[group], shard.Record{Key: encodeOffsetKey(offsetKey{group, to, c.partition}), Value: encodeOffset(c)})
				}
				records[group] = append(records[group], shard.Record{Key: encodeOffsetKey(offsetKey{group, block.topic, c.partition})})
			}
		}
		if records[group] != nil {
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	for _, group := range groups {
		out.Records = append(out.Records, records[group]...)
	}
}

// pendingOffsetEnded schedules the moves that may have waited for a transactional commit under the name stored.
func (s *Store) pendingOffsetEnded(stored string, id metadata.TopicID) {
	if s.shard.Loaded && !s.cleanup.moveDue && (s.cleanup.moveBlocked || s.parkingName(stored, id) != "") {
		s.cleanup.moveDue = true
		s.shard.Timers.Add(0, shard.Operation(func(at shard.Moment, out *shard.Out) {
			s.cleanup.moveDue = false
			s.moveOffsets(at, out)
		}))
	}
}

// isMoving reports whether the offset of t's partition waits for a transaction that committed it under a former name.
func (o *groupOffsets) isMoving(t *metadata.Topic, index int32) bool {
	if o == nil || o.get(t.Name, index) != nil {
		return false
	}
	for tp, pending := range o.pending { //pawl:unordered any match gives the same result
		if tp.index == index && slices.ContainsFunc(pending, func(p pendingOffset) bool { return p.topicID == t.ID }) {
			return true
		}
	}
	return false
}
