package group

import (
	"fmt"
	"maps"
	"slices"
)

// replay applies a share group's record from __consumer_offsets. A nil value is a tombstone. A record changes only the
// state of its own key, because compaction may have removed the records around it. A group exists while any of its keys
// has a value.
func (k shareKey) replay(s *Shard, value []byte) error {
	if k == stateEpochKey() { // a counter of the whole shard, which belongs to no group
		return replayField(&s.share.lastStateEpoch, value, decodeShareEpoch)
	}
	g := s.share.byID[k.group]
	if g == nil {
		g = newShareGroup(s, k.group)
	}
	if err := g.apply(k, value); err != nil {
		return err
	}
	if g.epoch == nil && g.topics == nil && len(g.members)+len(g.targets)+len(g.assignments) == 0 {
		delete(s.share.byID, k.group)
	} else {
		s.share.byID[k.group] = g
	}
	return nil
}

// apply decodes and applies the value of a key. After an error the durable state is unchanged. A change of the members
// or the topics marks the group as stale, so that it is refreshed.
func (g *shareGroup) apply(k shareKey, value []byte) error {
	g.unused = false
	switch k.kind {
	case shareEpochKey:
		return replayField(&g.epoch, value, decodeShareEpoch)
	case shareTopicsKey:
		g.stale = true
		return replayField(&g.topics, value, decodeShareTopics)
	case shareMemberKey:
		g.stale = true
		if value == nil {
			delete(g.sessions, k.member)
		}
		return replayEntry(g.members, k.member, value, decodeShareMember)
	case shareTargetKey:
		return replayEntry(g.targets, k.member, value, decodeTarget)
	case shareAssignmentKey:
		return replayEntry(g.assignments, k.member, value, decodeShareAssignment)
	}
	return fmt.Errorf("%w: %d", errUnknownRecord, k.kind)
}

// replayField sets a field to a decoded value, or to its zero value for a tombstone.
func replayField[V any](field *V, value []byte, decode func([]byte) (V, error)) (err error) {
	var v V
	if value != nil {
		v, err = decode(value)
	}
	if err == nil {
		*field = v
	}
	return err
}

// replayEntry sets an entry of a map to a decoded value, or deletes it for a tombstone.
func replayEntry[V any](m map[string]V, key string, value []byte, decode func([]byte) (V, error)) error {
	if value == nil {
		delete(m, key)
		return nil
	}
	v, err := decode(value)
	if err == nil {
		m[key] = v
	}
	return err
}

// records returns the group's durable state, as one record for each key that has a value.
func (g *shareGroup) records() (records []Record) {
	for _, id := range slices.Sorted(maps.Keys(g.assignments)) {
		records = append(records, shareKey{shareAssignmentKey, g.id, id}.record(g.assignments[id].encode()))
	}
	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		records = append(records, shareKey{shareTargetKey, g.id, id}.record(encodeTarget(g.targets[id])))
	}
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		records = append(records, shareKey{shareMemberKey, g.id, id}.record(g.members[id].encode()))
	}
	if g.topics != nil {
		records = append(records, shareKey{kind: shareTopicsKey, group: g.id}.record(g.topics.encode()))
	}
	if g.epoch != nil {
		records = append(records, shareKey{kind: shareEpochKey, group: g.id}.record(g.epoch.encode()))
	}
	return records
}

// tombstone appends a tombstone for every key of the group.
func (g *shareGroup) tombstone(out *Out) {
	for _, r := range g.records() {
		out.Records = append(out.Records, Record{Key: r.Key})
	}
}

// tombstoneMember appends the tombstones of a member. That of its metadata comes last, so that a member whose
// removal commits only in part still expires.
func (g *shareGroup) tombstoneMember(id string, out *Out) {
	for _, kind := range [...]uint16{shareAssignmentKey, shareTargetKey, shareMemberKey} {
		out.Records = append(out.Records, shareKey{kind, g.id, id}.tombstone())
	}
}
