package group

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/group/internal/task"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// typeStreams is the group type and the protocol type of a streams group.
const typeStreams = "streams"

// streamsGroups holds a shard's streams groups by id. This file implements groupType for it and anyGroup
// for a streams group.
type streamsGroups map[string]*streamsGroup

func (t *streamsGroups) lookup(id string) anyGroup {
	if g := (*t)[id]; g != nil {
		return g
	}
	return nil
}

func (t *streamsGroups) appendIDs(ids []string) []string { return appendKeys(ids, *t) }

func (t *streamsGroups) shrink() { *t = copyToFit(*t) }

// addToHash leaves h unchanged if there are no streams groups.
func (t *streamsGroups) addToHash(h fnvHash) fnvHash {
	for _, id := range slices.Sorted(maps.Keys(*t)) {
		h = (*t)[id].addToHash(h.addString(id))
	}
	return h
}

// imageChanged makes each group check its topics at its next heartbeat.
func (t *streamsGroups) imageChanged(_ *Shard, _ metadata.Image, delta metadata.Delta, _ Moment, _ *Out) {
	if len(delta.Created)+len(delta.Deleted)+len(delta.Renamed)+len(delta.Partitions) == 0 {
		return
	}
	for _, g := range *t { //pawl:unordered each entry is updated independently
		g.layout.current = false
	}
}

// onLoaded starts the members' sessions.
func (t *streamsGroups) onLoaded(s *Shard, at Moment, out *Out) {
	for _, id := range slices.Sorted(maps.Keys(*t)) {
		g := (*t)[id]
		if !g.consistent() || s.classic[id] != nil || s.consumer[id] != nil {
			g.log(out, slog.LevelError, "removing a streams group whose records are incomplete; its offsets remain")
			g.tombstone(out)
			continue
		}
		for _, m := range g.members {
			g.renewDeadlines(m, at)
		}
		switch {
		case g.hasMembers():
			// A member is sent the group's endpoints only if its endpoint epoch differs from the group's. A random
			// start keeps the epochs that members have from the previous coordinator from matching by chance.
			g.endpointEpoch = s.rng.Int32()
		case g.epochTimestamp > 0:
			// The retention of the offsets counts from when the group became empty, the time of its last epoch record.
			s.markEmpty(id, Moment{Wall: g.epochTimestamp})
		}
	}
}

// consistent reports whether the group has all its records, no task has two active members and no instance id
// two holders. It is false only if the log has lost records, or ends inside the deletion of a group or member.
func (g *streamsGroup) consistent() bool {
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

func (g *streamsGroup) summary() groupSummary {
	return groupSummary{
		typeName: typeStreams, state: g.state(), protocolType: typeStreams,
		members: len(g.members), epoch: g.epoch, rebalances: g.rebalances,
	}
}

func (g *streamsGroup) hasMembers() bool { return len(g.members) > 0 }

// usesConsumerProtocol is true because the members are consumers whose subscriptions the coordinator knows.
func (g *streamsGroup) usesConsumerProtocol() bool { return true }

// subscribes is false for an empty group, although that keeps its topology (KAFKA-19372).
func (g *streamsGroup) subscribes(topic string) bool {
	if !g.hasMembers() {
		return false
	}
	_, ok := g.topology.Reader(topic)
	return ok
}

// validateCommit requires version 9, the first with member epochs, from a member.
func (g *streamsGroup) validateCommit(req *kmsg.OffsetCommitRequest, _ Moment) error {
	if req.Version < 9 && g.member(req.MemberID) != nil {
		return wire.ErrOldCommit
	}
	return g.validateMemberEpoch(req.MemberID, req.Generation)
}

func (g *streamsGroup) validateTxnCommit(req *kmsg.OffsetCommitRequest, _ Moment) error {
	return g.validateMemberEpoch(req.MemberID, req.Generation)
}

func (g *streamsGroup) validateFetch(memberID *string, epoch int32) error {
	switch {
	case memberID == nil && epoch < 0:
		return nil // an administrator
	case memberID == nil || !g.hasMembers():
		return wire.ErrUnknownMember
	}
	return g.validateMemberEpoch(*memberID, epoch)
}

// validateMemberEpoch requires a member's current epoch, or a negative one if the group is empty. As in a
// consumer group, a commit may override the rejection of an older epoch; see Shard.staleOwner.
func (g *streamsGroup) validateMemberEpoch(memberID string, epoch int32) error {
	m := g.member(memberID)
	switch {
	case epoch < 0 && !g.hasMembers():
		return nil
	case m == nil:
		return fmt.Errorf("%w: %s", wire.ErrUnknownMember, memberID)
	case epoch != m.Epoch:
		return fmt.Errorf("%w: got %d, current member epoch is %d", wire.ErrStaleMemberEpoch, epoch, m.Epoch)
	}
	return nil
}

// taskOwner is the partitionOwner of a streams group. A member owns the input partitions of its active tasks.
type taskOwner struct {
	group  *streamsGroup
	member *streamsMember
}

// ownedSince reports whether the member has had the partition's active task continuously since an epoch.
func (o taskOwner) ownedSince(epoch int32, topicID metadata.TopicID, index int32) bool {
	topic, _ := o.group.shard.image.TopicByID(topicID)
	subtopology, isInput := o.group.topology.Reader(topic.Name)
	for _, set := range [...]task.Set{o.member.Assigned, o.member.Revoking} {
		if t, ok := set.Find(task.ID{Subtopology: subtopology, Partition: index}); ok && t.Role == task.Active {
			return isInput && t.Epoch <= epoch
		}
	}
	return false
}
