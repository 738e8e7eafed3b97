package offsets

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Offsets are keyed by topic name, and the name of a topic in the trash is free for a new topic. So its offsets are
// parked under a key that has only its id, and an undelete moves them to the name that it then has. Offsets never move
// straight from one name to another, so two topics can swap names.

// startMoves moves the offsets of renamed topics, in slices. Meanwhile, the shard calls Move before it serves a group.
func (s *Store) startMoves(at shard.EventTime, out *shard.Output) {
	if s.cleanup.moves.Request() {
		out.AfterReplay(s.moveSlice, at)
	}
}

func (s *Store) moveSlice(at shard.EventTime, out *shard.Output) {
	var visited []string
	s.shard.Sweep(&s.cleanup.moves, shard.Operation(s.moveSlice), at, out, func(id string) bool {
		if o := s.byGroup[id]; o != nil {
			visited = append(visited, id)
			s.park(id, out)
			at.Budget.Spend(2 * o.scanItems())
			for i := range o.blocks {
				if metadata.IsTrashName(o.blocks[i].topic) { // unpark may write a copy and a tombstone for each
					at.Budget.Spend(2 * shard.ItemsPerRecord * len(o.blocks[i].partitions))
				}
			}
		}
		return true
	})
	out.AfterReplay(func(_ shard.EventTime, out *shard.Output) { s.unpark(visited, out) }, at)
}

// Moving implements shard.Offsets.
func (s *Store) Moving() bool { return s.cleanup.moves.Running() }

// Move implements shard.Offsets.
func (s *Store) Move(group string, then shard.Operation, at shard.EventTime, out *shard.Output) {
	s.park(group, out)
	out.AfterReplay(func(at shard.EventTime, out *shard.Output) {
		s.unpark([]string{group}, out)
		out.AfterReplay(then, at)
	}, at)
}

func (s *Store) park(group string, out *shard.Output) {
	if o := s.byGroup[group]; o != nil {
		o.moveBlocked = false
		s.moveOffsetsTo(s.parkingName, group, out)
	}
}

// unpark must follow the replay of the records of park.
func (s *Store) unpark(groups []string, out *shard.Output) {
	for _, group := range groups {
		if s.Has(group) {
			s.moveOffsetsTo(s.undeletedName, group, out)
		}
	}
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
func (s *Store) moveOffsetsTo(destination func(stored string, id metadata.TopicID) string, group string, out *shard.Output) {
	offsets := s.byGroup[group]
	for _, block := range offsets.blocks {
		var to string
		for i := range block.partitions {
			c := &block.partitions[i]
			if i == 0 || c.topicID != block.partitions[i-1].topicID {
				to = destination(block.topic, c.topicID)
			}
			if to == "" {
				continue
			}
			if offsets.hasPendingOffset(block.topic, c.partition) || offsets.hasPendingOffset(to, c.partition) {
				offsets.moveBlocked = true
				continue
			}
			// A commit since the undelete is newer than the parked offset.
			if other := offsets.get(to, c.partition); other == nil || other.topicID != c.topicID || metadata.IsTrashName(to) {
				out.Records = append(out.Records, shard.Record{Key: encodeOffsetKey(offsetKey{group, to, c.partition}), Value: encodeOffset(c)})
			}
			out.Records = append(out.Records, shard.Record{Key: encodeOffsetKey(offsetKey{group, block.topic, c.partition})})
		}
	}
}

// pendingOffsetEnded schedules the moves that may have waited for a transactional commit of k.
func (s *Store) pendingOffsetEnded(k offsetKey, id metadata.TopicID) {
	c := &s.cleanup
	mayMove := s.byGroup[k.group].moveBlocked || s.parkingName(k.topic, id) != ""
	if !s.shard.Loaded || !mayMove || slices.Contains(c.movesDue, k.group) {
		return
	}
	c.movesDue = append(c.movesDue, k.group)
	s.shard.Timers.Add(0, shard.Operation(func(at shard.EventTime, out *shard.Output) {
		c.movesDue = c.movesDue[1:] // these timers fire in the order of the list
		s.Move(k.group, func(shard.EventTime, *shard.Output) {}, at, out)
	}))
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
