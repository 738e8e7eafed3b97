package streams

import (
	"log/slog"
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/offsets"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/task"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/topology"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Groups holds a shard's streams groups by id.
type Groups struct {
	shard.Table[*group]
	shard *shard.Shard
}

// New returns the protocol's part of s.
func New(s *shard.Shard) *Groups {
	return &Groups{Table: shard.NewTable[*group](s), shard: s}
}

func (gs *Groups) AddToHash(h shard.Hash) shard.Hash {
	for id, g := range gs.Sorted {
		h = g.addToHash(h.AddString(id))
	}
	return h
}

// StartGroup starts the members' sessions.
func (gs *Groups) StartGroup(id string, at shard.EventTime, out *shard.Output) {
	g := gs.ByID[id]
	if g == nil {
		return
	}
	// If an earlier protocol also has the id, that group stays.
	earlier := gs.shard.Protocols[:slices.Index(gs.shard.Protocols, shard.Protocol(gs))]
	hasID := func(p shard.Protocol) bool { return p.Lookup(id) != nil }
	if !g.consistent() || slices.ContainsFunc(earlier, hasID) {
		g.Log(out, slog.LevelError, "removing a streams group whose records are incomplete; its offsets remain")
		g.Tombstone(out)
		return
	}
	for _, m := range g.members {
		g.renewDeadlines(m, at)
	}
	switch {
	case g.HasMembers():
		// A member is sent the group's endpoints only if its endpoint epoch differs from the group's. A random
		// start keeps the epochs that members have from the previous coordinator from matching by chance.
		g.endpointEpoch = gs.shard.Rand.Int32()
	case g.epochTimestamp > 0:
		// The retention of the offsets counts from when the group became empty, the time of its last epoch record.
		gs.shard.Offsets.MarkEmpty(id, shard.EventTime{Wall: g.epochTimestamp})
	}
}

// Start starts the periodic timer that deletes groups without members and offsets.
func (gs *Groups) Start(at shard.EventTime, _ *shard.Output) { gs.shard.ExpireEmptyGroups(gs, at) }

// consistent reports whether the group has all its records, no task has two active members and no instance id
// two holders. It is false only if the log has lost records, or ends inside the deletion of a group or member.
func (g *group) consistent() bool {
	active := map[task.ID]bool{}
	instances := map[string]bool{}
	for _, m := range g.members {
		if !m.hasMetadataRecord || !m.hasAssignmentRecord || m.Epoch > g.targetEpoch {
			return false
		}
		if m.instance != nil {
			if instances[*m.instance] {
				return false
			}
			instances[*m.instance] = true
		}
		for _, t := range slices.Concat(m.Assigned, m.Revoking) {
			if t.Role != task.Active {
				continue
			}
			if active[t.ID] {
				return false
			}
			active[t.ID] = true
		}
	}
	return g.topology != nil && g.hasEpochRecord && g.targetEpoch <= g.epoch
}

func (g *group) Summary() shard.Summary {
	return shard.Summary{
		TypeName: shard.TypeStreams, State: g.state(), ProtocolType: shard.TypeStreams,
		Members: len(g.members), Epoch: g.epoch, Rebalances: g.Rebalances,
	}
}

func (g *group) HasMembers() bool { return len(g.members) > 0 }

func (g *group) UsesConsumerProtocol() bool { return true }

// Subscribes is false for an empty group, although that keeps its topology (KAFKA-19372).
func (g *group) Subscribes(topic string) bool {
	if !g.HasMembers() {
		return false
	}
	_, ok := g.topology.Reader(topic)
	return ok
}

func (g *group) Assigned(visit func(string, int32, shard.Identity)) {
	if g.topology == nil {
		return
	}
	inputs := map[string][]string{} // by subtopology
	for _, sub := range g.topology.Subtopologies {
		inputs[sub.SubtopologyID] = topology.Inputs(&sub)
	}
	for _, m := range g.members {
		for _, t := range m.Assigned {
			for _, topic := range inputs[t.Subtopology] {
				if t.Role == task.Active {
					visit(topic, t.Partition, m.identity())
				}
			}
		}
	}
}

func (g *group) MemberEpoch(id string) (epoch int32, isClassic, ok bool) {
	if m := g.member(id); m != nil {
		return m.Epoch, false, true
	}
	return 0, false, false
}

func (g *group) MissedTarget(id string) bool { return g.member(id).MissedTarget(g.targetEpoch) }

var _ offsets.OwnerTracker = (*group)(nil)

func (g *group) StaleOwner(id string, claimed int32) offsets.PartitionOwner {
	if m := g.member(id); m != nil && claimed < m.Epoch {
		return taskOwner{g, m}
	}
	return nil
}

// taskOwner is the PartitionOwner of a streams group. A member owns the input partitions of its active tasks.
type taskOwner struct {
	group  *group
	member *member
}

// OwnedSince reports whether the member has had the partition's active task continuously since an epoch.
func (o taskOwner) OwnedSince(epoch int32, topicID metadata.TopicID, index int32) bool {
	topic, _ := o.group.Shard.Image.TopicByID(topicID)
	subtopology, isInput := o.group.topology.Reader(topic.Name)
	for _, set := range [...]task.Set{o.member.Assigned, o.member.Revoking} {
		if t, ok := set.Find(task.ID{Subtopology: subtopology, Partition: index}); ok && t.Role == task.Active {
			return isInput && t.Epoch <= epoch
		}
	}
	return false
}
