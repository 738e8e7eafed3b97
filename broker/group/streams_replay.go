package group

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/group/internal/task"
)

// This file builds the state of a streams group (KIP-1071) from its records. The group has three keys: its epoch, the
// epoch of its target assignment, and its topology. Each member has three more: its metadata, its target assignment,
// and its progress, which is its epoch and current assignment.

// replay applies a record to the state of its own key only, so that the result depends on nothing but the last
// record of each key. A group or member exists while any of its keys has a value. In particular, a group's
// offsets may precede its other records (KAFKA-20254).
func (k streamsKey) replay(s *Shard, value []byte) error {
	g := s.streams[k.group]
	if g == nil {
		g = newStreamsGroup(s, k.group)
	}
	if value == nil {
		g.applyTombstone(k)
	} else if err := g.applyValue(k, value); err != nil {
		return err
	}
	if g.hasEpochRecord || g.hasTargetEpochRecord || g.topology != nil || len(g.members) > 0 || len(g.targets) > 0 {
		s.streams[k.group] = g
	} else {
		delete(s.streams, k.group)
	}
	return nil
}

// applyTombstone resets the state of a key to what it would be had the key never been written.
func (g *streamsGroup) applyTombstone(k streamsKey) {
	switch k.kind {
	case streamsEpochKey:
		g.streamsEpoch, g.hasEpochRecord, g.epochTimestamp = initialStreamsEpoch, false, 0
	case streamsTargetEpochKey:
		g.targetEpoch, g.hasTargetEpochRecord = initialStreamsEpoch.epoch, false
	case streamsTopologyKey:
		g.topology = nil
	case streamsTargetKey:
		delete(g.targets, k.member)
	case streamsMemberKey:
		g.editMember(k.member, func(m *streamsMember) { m.streamsMetadata, m.hasMetadataRecord = streamsMetadata{}, false })
	case streamsProgressKey:
		g.editMember(k.member, func(m *streamsMember) { m.Progress, m.hasAssignmentRecord = task.Progress{}, false })
	}
}

// applyValue decodes and applies the value of a key. After an error the group is unchanged.
func (g *streamsGroup) applyValue(k streamsKey, value []byte) error {
	switch k.kind {
	case streamsEpochKey:
		e, err := decodeStreamsEpoch(value)
		if err != nil {
			return err
		}
		g.streamsEpoch, g.hasEpochRecord = e, true
	case streamsTargetEpochKey:
		epoch, err := decodeEpochValue(value)
		if err != nil {
			return err
		}
		g.targetEpoch, g.hasTargetEpochRecord = epoch, true
	case streamsTopologyKey:
		t, err := decodeTopology(value)
		if err != nil {
			return err
		}
		g.topology = t
	case streamsTargetKey:
		set, err := decodeTaskTarget(value)
		if err != nil {
			return err
		}
		g.targets[k.member] = set
	case streamsMemberKey:
		decoded, err := decodeStreamsMetadata(value)
		if err != nil {
			return err
		}
		g.editMember(k.member, func(m *streamsMember) { m.streamsMetadata, m.hasMetadataRecord = decoded, true })
	case streamsProgressKey:
		p, err := decodeTaskProgress(value)
		if err != nil {
			return err
		}
		g.editMember(k.member, func(m *streamsMember) { m.Progress, m.hasAssignmentRecord = p, true })
	}
	return nil
}

// editMember replaces a member with an edited copy. It adds the member with its first record, and removes it
// with its last.
func (g *streamsGroup) editMember(id string, edit func(*streamsMember)) {
	m := &streamsMember{id: id}
	i, existed := searchStreamsMembers(g.members, id)
	if existed {
		*m = *g.members[i]
	}
	edit(m)
	switch exists := m.hasMetadataRecord || m.hasAssignmentRecord; {
	case exists && existed:
		g.members[i] = m
	case exists:
		g.members = slices.Insert(g.members, i, m)
	case existed:
		g.members = deleteAndShrink(g.members, i)
	}
}

// tombstoneMember appends the tombstones of a member.
func (g *streamsGroup) tombstoneMember(id string, out *Out) {
	for _, kind := range [...]uint16{streamsProgressKey, streamsTargetKey, streamsMemberKey} {
		g.write(kind, id, nil, out)
	}
}

// tombstone appends a tombstone for every key of the group, except those of its offsets.
func (g *streamsGroup) tombstone(out *Out) {
	for _, m := range g.members {
		g.tombstoneMember(m.id, out)
	}
	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		if g.member(id) == nil {
			g.write(streamsTargetKey, id, nil, out)
		}
	}
	for _, kind := range [...]uint16{streamsTargetEpochKey, streamsEpochKey, streamsTopologyKey} {
		g.write(kind, "", nil, out)
	}
}

// addToHash adds the group's durable state to h.
func (g *streamsGroup) addToHash(h fnvHash) fnvHash {
	h = h.addString(string(g.streamsEpoch.encode())).addInt(int64(g.targetEpoch)).addInt(int64(len(g.members)))
	if g.topology != nil {
		h = h.addString(string(encodeTopology(g.topology)))
	}
	for _, m := range g.members {
		h = h.addString(m.id).addString(string(m.encodeMetadata())).addString(string(encodeTaskProgress(m.Progress)))
	}
	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		h = h.addString(id).addString(string(encodeTaskTarget(g.targets[id])))
	}
	return h
}
