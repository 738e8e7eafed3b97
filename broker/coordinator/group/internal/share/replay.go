package share

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/storage/record"
)

func (*Groups) OwnsKind(kind uint16) bool {
	return kind >= format.ShareMember && kind <= format.ShareTopics
}

func (gs *Groups) Replay(r shard.Record, _ record.Timestamp) error {
	k, err := format.DecodeKey(r.Key)
	if err != nil {
		return err
	}
	if k.Kind == format.ShareEpoch && k.Group == "" { // no group has the empty id
		return format.ReplayField(&gs.lastStateEpoch, r.Value, decodeEpoch)
	}
	g := gs.ByID[k.Group]
	if g == nil {
		g = newGroup(gs, k.Group)
	}
	if err := g.apply(k, r.Value); err != nil {
		return err
	}
	if g.epoch == nil && g.topics == nil && len(g.members)+len(g.targets)+len(g.assignments) == 0 {
		gs.Remove(k.Group)
	} else {
		gs.Put(k.Group, g)
	}
	return nil
}

// apply decodes and applies the value of a key. After an error the durable state is unchanged. A change of the members
// or the topics marks the group as stale, so that it is refreshed.
func (g *group) apply(k format.Key, value []byte) error {
	g.unused = false
	switch k.Kind {
	case format.ShareEpoch:
		return format.ReplayField(&g.epoch, value, decodeEpoch)
	case format.ShareTopics:
		g.stale = true
		return format.ReplayField(&g.topics, value, decodeTopics)
	case format.ShareMember:
		g.stale = true
		if value == nil {
			delete(g.sessions.ByMember, k.Name)
		}
		return format.ReplayEntry(g.members, k.Name, value, decodeMember)
	case format.ShareTarget:
		return format.ReplayEntry(g.targets, k.Name, value, partset.DecodeTarget)
	case format.ShareAssignment:
		return format.ReplayEntry(g.assignments, k.Name, value, decodeAssignment)
	}
	return fmt.Errorf("%w: %d", format.ErrUnknownRecord, k.Kind)
}

// records returns the group's durable state, as one record for each key that has a value.
func (g *group) records() (records []shard.Record) {
	for _, id := range slices.Sorted(maps.Keys(g.assignments)) {
		records = append(records, shard.NewRecord(format.ShareAssignment, g.ID, id, g.assignments[id].encode()))
	}
	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		records = append(records, shard.NewRecord(format.ShareTarget, g.ID, id, partset.EncodeTarget(g.targets[id])))
	}
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		records = append(records, shard.NewRecord(format.ShareMember, g.ID, id, g.members[id].encode()))
	}
	if g.topics != nil {
		records = append(records, shard.NewRecord(format.ShareTopics, g.ID, "", g.topics.encode()))
	}
	if g.epoch != nil {
		records = append(records, shard.NewRecord(format.ShareEpoch, g.ID, "", g.epoch.encode()))
	}
	return records
}

// Tombstone appends a tombstone for every key of the group.
func (g *group) Tombstone(out *shard.Output) {
	for _, r := range g.records() {
		out.Records = append(out.Records, shard.Record{Key: r.Key})
	}
}

// tombstoneMember appends the tombstones of a member. That of its metadata comes last, so that a member whose
// removal commits only in part still expires.
func (g *group) tombstoneMember(id string, out *shard.Output) {
	for _, kind := range [...]uint16{format.ShareAssignment, format.ShareTarget, format.ShareMember} {
		g.Write(kind, id, nil, out)
	}
}
