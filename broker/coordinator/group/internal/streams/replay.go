package streams

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/task"
	"github.com/pawlbroker/pawl/storage/record"
)

func (*Groups) OwnsKind(kind uint16) bool {
	return kind == format.StreamsEpoch || kind >= format.StreamsMember && kind <= format.StreamsTopology
}

// Replay does not consult the group's offsets, which may precede its other records (KAFKA-20254).
func (gs *Groups) Replay(r shard.Record, timestamp record.Timestamp) error {
	k, err := format.DecodeKey(r.Key)
	if err != nil {
		return err
	}
	g := gs.ByID[k.Group]
	if g == nil {
		g = newGroup(gs, k.Group)
	}
	if r.Value == nil {
		g.applyTombstone(k)
	} else if err := g.applyValue(k, r.Value); err != nil {
		return err
	} else if k.Kind == format.StreamsEpoch {
		g.epochTimestamp = timestamp
	}
	if g.hasEpochRecord || g.hasTargetEpochRecord || g.topology != nil || len(g.members) > 0 || len(g.targets) > 0 {
		gs.Put(k.Group, g)
	} else {
		gs.Remove(k.Group)
	}
	return nil
}

// applyTombstone resets the state of a key to what it would be had the key never been written.
func (g *group) applyTombstone(k format.Key) {
	switch k.Kind {
	case format.StreamsEpoch:
		g.groupEpoch, g.hasEpochRecord, g.epochTimestamp = initialEpoch, false, 0
	case format.StreamsTargetEpoch:
		g.targetEpoch, g.hasTargetEpochRecord = initialEpoch.epoch, false
	case format.StreamsTopology:
		g.topology = nil
	case format.StreamsTarget:
		delete(g.targets, k.Name)
	case format.StreamsMember:
		g.editMember(k.Name, func(m *member) { m.memberMetadata, m.hasMetadataRecord = memberMetadata{}, false })
	case format.StreamsProgress:
		g.editMember(k.Name, func(m *member) { m.Progress, m.hasAssignmentRecord = task.Progress{}, false })
	}
}

// applyValue decodes and applies the value of a key. After an error the group is unchanged.
func (g *group) applyValue(k format.Key, value []byte) error {
	switch k.Kind {
	case format.StreamsEpoch:
		e, err := decodeEpoch(value)
		if err != nil {
			return err
		}
		g.groupEpoch, g.hasEpochRecord = e, true
	case format.StreamsTargetEpoch:
		epoch, err := format.DecodeEpochValue(value)
		if err != nil {
			return err
		}
		g.targetEpoch, g.hasTargetEpochRecord = epoch, true
	case format.StreamsTopology:
		return format.ReplayField(&g.topology, value, decodeTopology)
	case format.StreamsTarget:
		return format.ReplayEntry(g.targets, k.Name, value, decodeTaskTarget)
	case format.StreamsMember:
		decoded, err := decodeMetadata(value)
		if err != nil {
			return err
		}
		g.editMember(k.Name, func(m *member) { m.memberMetadata, m.hasMetadataRecord = decoded, true })
	case format.StreamsProgress:
		p, err := decodeTaskProgress(value)
		if err != nil {
			return err
		}
		g.editMember(k.Name, func(m *member) { m.Progress, m.hasAssignmentRecord = p, true })
	}
	return nil
}

// editMember replaces a member with an edited copy. It adds the member with its first record, and removes it
// with its last.
func (g *group) editMember(id string, edit func(*member)) {
	m := &member{id: id}
	i, existed := searchMembers(g.members, id)
	if existed {
		*m = *g.members[i]
		g.removeHolder(g.members[i])
	}
	edit(m)
	g.addHolder(m)
	switch exists := m.hasMetadataRecord || m.hasAssignmentRecord; {
	case exists && existed:
		g.members[i] = m
	case exists:
		g.members = slices.Insert(g.members, i, m)
	case existed:
		g.members = shard.DeleteAndShrink(g.members, i)
	}
}

func (g *group) addHolder(m *member) {
	for _, t := range slices.Concat(m.Assigned, m.Revoking) {
		if g.holders == nil {
			g.holders = make(map[task.ID][]*member, len(m.Assigned)+len(m.Revoking))
		}
		g.holders[t.ID] = append(g.holders[t.ID], m)
	}
}

func (g *group) removeHolder(m *member) {
	for _, t := range slices.Concat(m.Assigned, m.Revoking) {
		if others := slices.DeleteFunc(g.holders[t.ID], func(h *member) bool { return h == m }); len(others) > 0 {
			g.holders[t.ID] = others
		} else {
			delete(g.holders, t.ID)
		}
	}
	if len(g.holders) == 0 {
		g.holders = nil // an abandoned group would keep the map's capacity
	}
}

func (g *group) tombstoneMember(id string, out *shard.Output) {
	for _, kind := range [...]uint16{format.StreamsProgress, format.StreamsTarget, format.StreamsMember} {
		g.Write(kind, id, nil, out)
	}
}

func (g *group) Tombstone(out *shard.Output) {
	for _, m := range g.members {
		g.tombstoneMember(m.id, out)
	}
	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		if g.member(id) == nil {
			g.Write(format.StreamsTarget, id, nil, out)
		}
	}
	for _, kind := range [...]uint16{format.StreamsTargetEpoch, format.StreamsEpoch, format.StreamsTopology} {
		g.Write(kind, "", nil, out)
	}
}

func (g *group) addToHash(h shard.Hash) shard.Hash {
	h = h.AddString(string(g.groupEpoch.encode())).AddInt(int64(g.targetEpoch)).AddInt(int64(len(g.members)))
	if g.topology != nil {
		h = h.AddString(string(encodeTopology(g.topology)))
	}
	for _, m := range g.members {
		h = h.AddString(m.id).AddString(string(m.encodeMetadata())).AddString(string(encodeTaskProgress(m.Progress)))
	}
	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		h = h.AddString(id).AddString(string(encodeTaskTarget(g.targets[id])))
	}
	return h
}
