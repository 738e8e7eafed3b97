package consumer

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/storage/record"
)

func (*Groups) OwnsKind(kind uint16) bool {
	return kind >= format.ConsumerEpoch && kind <= format.ConsumerProgress || kind == format.ConsumerRegex
}

func (gs *Groups) Replay(r shard.Record, timestamp record.Timestamp) error {
	k, err := format.DecodeKey(r.Key)
	if err != nil {
		return err
	}
	g := gs.ByID[k.Group]
	switch {
	case k.Kind == format.ConsumerTopics:
		return nil // written by older Kafka releases; the hash in the ConsumerEpoch record replaces it
	case r.Value == nil && g == nil:
		return nil
	case r.Value == nil:
		g.applyTombstone(k)
		hasRecords := g.hasEpochRecord || g.hasTargetEpochRecord || len(g.members) > 0 || len(g.targetAssignments) > 0 || len(g.resolvedRegexes) > 0
		if !hasRecords {
			gs.Remove(k.Group)
		}
		return nil
	}
	if g == nil {
		g = newGroup(gs, k.Group)
		g.loading = !gs.shard.Loaded
	}
	if err := g.applyValue(k, r.Value); err != nil {
		return err
	}
	if k.Kind == format.ConsumerEpoch {
		g.epochTimestamp = timestamp
	}
	g.exists = true
	gs.Put(k.Group, g)
	return nil
}

// applyTombstone resets the state of a key to what it would be had the key never been written.
func (g *group) applyTombstone(k format.Key) {
	switch k.Kind {
	case format.ConsumerEpoch:
		g.epoch, g.topicsHash, g.epochTimestamp = 0, 0, 0
		g.hasEpochRecord = false
	case format.ConsumerTargetEpoch:
		g.targetEpoch = 0
		g.hasTargetEpochRecord = false
	case format.ConsumerTarget:
		delete(g.targetAssignments, k.Name)
	case format.ConsumerRegex:
		delete(g.resolvedRegexes, k.Name)
	case format.ConsumerMember, format.ConsumerProgress:
		if old := g.membersByID[k.Name]; old != nil {
			g.replaceMember(old, old.withoutRecord(k.Kind))
		}
	}
}

// withoutRecord returns a copy of m in which the fields of its ConsumerMember or ConsumerProgress record,
// as kind says, are reset. It returns nil if m does not have the other record either, and so ceases to exist.
func (m *member) withoutRecord(kind uint16) *member {
	switch {
	case kind == format.ConsumerProgress && m.hasMetadataRecord:
		rest := *m
		rest.hasAssignmentRecord = false
		rest.progress = progress{State: reconcile.Stable}
		return &rest
	case kind == format.ConsumerMember && m.hasAssignmentRecord:
		return &member{id: m.id, rebalanceTimeoutMillis: -1, hasAssignmentRecord: true, progress: m.progress}
	}
	return nil
}

// applyValue decodes and applies the value of a key. After an error the group is unchanged.
func (g *group) applyValue(k format.Key, value []byte) error {
	switch k.Kind {
	case format.ConsumerEpoch:
		v, err := decodeGroupEpochValue(value)
		if err != nil {
			return err
		}
		g.epoch, g.topicsHash = v.epoch, v.hash
		g.hasEpochRecord = true
	case format.ConsumerTargetEpoch:
		epoch, err := format.DecodeEpochValue(value)
		if err != nil {
			return err
		}
		g.targetEpoch = epoch
		g.hasTargetEpochRecord = true
	case format.ConsumerTarget:
		return format.ReplayEntry(g.targetAssignments, k.Name, value, partset.DecodeTarget)
	case format.ConsumerRegex:
		return format.ReplayEntry(g.resolvedRegexes, k.Name, value, decodeResolvedRegex)
	case format.ConsumerMember, format.ConsumerProgress:
		return g.applyMemberValue(k, value)
	}
	return nil
}

// applyMemberValue applies a ConsumerMember or ConsumerProgress record to a copy of the member, which then
// replaces it. Except while loading, it rejects a record that gives the member a partition that another member
// owns.
func (g *group) applyMemberValue(k format.Key, value []byte) (err error) {
	old := g.membersByID[k.Name]
	// The rebalance timeout is -1, meaning unset, until a ConsumerMember record supplies it.
	m := &member{id: k.Name, rebalanceTimeoutMillis: -1}
	if old != nil {
		*m = *old
	}
	if k.Kind == format.ConsumerMember {
		m.hasMetadataRecord = true
		err = m.decodeMetadata(value)
	} else {
		m.hasAssignmentRecord = true
		err = m.decodeCurrentAssignment(value)
	}
	switch {
	case err != nil:
		return err
	case m.State < reconcile.Stable || m.State > reconcile.Unreleased:
		return fmt.Errorf("%w: member state %d", format.ErrUnknownRecord, m.State)
	case g.loading: // compaction may have removed the record that released a partition
	case !g.hasNoOtherOwner(m.Assigned, m.id) || !g.hasNoOtherOwner(m.Revoking, m.id):
		return fmt.Errorf("%w: group %s assigns a partition to two members", format.ErrMalformed, g.ID)
	}
	g.replaceMember(old, m)
	return nil
}

func (g *group) Tombstone(out *shard.Output) {
	for _, m := range g.members {
		g.Write(format.ConsumerProgress, m.id, nil, out)
	}
	for _, id := range slices.Sorted(maps.Keys(g.targetAssignments)) {
		g.Write(format.ConsumerTarget, id, nil, out)
	}
	for _, m := range g.members {
		g.Write(format.ConsumerMember, m.id, nil, out)
	}
	for _, regex := range slices.Sorted(maps.Keys(g.resolvedRegexes)) {
		g.Write(format.ConsumerRegex, regex, nil, out)
	}
	g.Write(format.ConsumerTargetEpoch, "", nil, out)
	g.Write(format.ConsumerEpoch, "", nil, out)
}

func (g *group) addToHash(h shard.Hash) shard.Hash {
	h = h.AddInt(int64(g.epoch)).AddInt(g.topicsHash).AddInt(int64(g.targetEpoch)).AddInt(int64(len(g.members)))
	for _, m := range g.members {
		h = h.AddString(m.id).AddString(string(m.encodeMetadata())).AddString(string(m.encodeCurrentAssignment()))
	}
	for _, id := range slices.Sorted(maps.Keys(g.targetAssignments)) {
		h = h.AddString(id).AddString(string(partset.EncodeTarget(g.targetAssignments[id])))
	}
	for _, regex := range slices.Sorted(maps.Keys(g.resolvedRegexes)) {
		h = h.AddString(regex).AddString(string(g.resolvedRegexes[regex].encode()))
	}
	return h
}
