package member

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// assignee is one member's state during an assignment: the partitions that it reports as owned,
// and those that it gets.
type assignee struct {
	id         string
	generation int32
	topics     []string
	owned      []int32
	assigned   []int32
}

// assign is the group leader's assignor in the classic protocol. Cooperative members keep their partitions
// up to a quota, which is an even share rounded up. The other partitions go to the members with the fewest.
// A partition that a cooperative member must revoke stays unassigned until the next rebalance. assign sets
// m.plannedPartitions to the number of partitions that it has considered.
func (m *Member) assign(members []kmsg.JoinGroupResponseMember) []kmsg.SyncGroupRequestGroupAssignment {
	assignees := m.decodeSubscriptions(members)
	if len(assignees) == 0 {
		return nil
	}
	slices.SortFunc(assignees, func(a, b *assignee) int { return strings.Compare(a.id, b.id) }) //pawl:total-order member ids differ
	if !m.cfg.Cooperative {
		n := m.rng.IntN(len(assignees)) // rotate the order, so that partitions move between members
		assignees = append(assignees[n:len(assignees):len(assignees)], assignees[:n]...)
	}
	m.plannedPartitions = m.cfg.Partitions()
	taken := retainOwned(assignees, m.plannedPartitions)
	assignFree(assignees, m.plannedPartitions, taken)
	return m.encodeAssignments(assignees)
}

// retainOwned assigns each member the partitions that it owns, up to the quota. It returns all partitions that have
// an owner.
func retainOwned(assignees []*assignee, partitions int) (taken map[int32]bool) {
	quota := (partitions + len(assignees) - 1) / len(assignees)

	// If several members claim a partition, the one with the latest generation holds it.
	held := make([][]int32, len(assignees))
	for p := range int32(partitions) {
		owner := -1
		for i, member := range assignees {
			if slices.Contains(member.owned, p) && (owner < 0 || member.generation > assignees[owner].generation) {
				owner = i
			}
		}
		if owner >= 0 {
			held[owner] = append(held[owner], p)
		}
	}
	taken = map[int32]bool{}
	for i, member := range assignees {
		for _, p := range held[i] {
			taken[p] = true // even if it must be revoked
			if len(member.assigned) < quota {
				member.assigned = append(member.assigned, p)
			}
		}
	}
	return taken
}

// assignFree gives each partition that is not taken to the member that has the fewest.
func assignFree(assignees []*assignee, partitions int, taken map[int32]bool) {
	for p := range int32(partitions) {
		if taken[p] {
			continue
		}
		fewest := slices.MinFunc(assignees, func(a, b *assignee) int { return len(a.assigned) - len(b.assigned) })
		fewest.assigned = append(fewest.assigned, p)
	}
}

func (m *Member) encodeAssignments(assignees []*assignee) []kmsg.SyncGroupRequestGroupAssignment {
	plan := make([]kmsg.SyncGroupRequestGroupAssignment, 0, len(assignees))
	for _, member := range assignees {
		a := kmsg.NewConsumerMemberAssignment()
		slices.Sort(member.assigned)
		a.Topics = []kmsg.ConsumerMemberAssignmentTopic{{Topic: m.cfg.Topic, Partitions: member.assigned}}
		entry := kmsg.SyncGroupRequestGroupAssignment{MemberID: member.id, MemberAssignment: a.AppendTo(nil)}
		// Members that change their subscription check which one the assignor saw (checkAssignedTopics).
		if m.cfg.StartsOver {
			entry.MemberAssignment = append(entry.MemberAssignment, formatTopics(member.topics)...)
		}
		plan = append(plan, entry)
	}
	return plan
}

// decodeSubscriptions returns the members of a JoinGroup response, without those whose subscription is
// malformed.
func (m *Member) decodeSubscriptions(members []kmsg.JoinGroupResponseMember) []*assignee {
	var assignees []*assignee
	for i := range members {
		member := &assignee{id: members[i].MemberID}
		meta := kmsg.NewConsumerMemberMetadata()
		if err := meta.ReadFrom(members[i].ProtocolMetadata); err != nil {
			m.cluster.Violate("JoinGroup returns a malformed subscription: " + err.Error())
			continue
		}
		member.generation, member.topics = meta.Generation, meta.Topics
		if m.cfg.Cooperative {
			for _, t := range meta.OwnedPartitions {
				member.owned = append(member.owned, t.Partitions...)
			}
		}
		assignees = append(assignees, member)
	}
	return assignees
}
