package member

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// claims is one member's state during an assignment: the partitions that it reports as owned,
// and those that it gets.
type claims struct {
	id, sort   string // the member id, and the key by which members are ordered
	generation int32
	owned      []int32
	gets       []int32
}

// assign is the group leader's assignor in the classic protocol. Cooperative members keep their partitions
// up to a quota, which is an even share rounded up. The other partitions go to the members with the fewest.
// A partition that a cooperative member must revoke stays unassigned until the next rebalance. assign sets
// m.planned to the number of partitions that it has considered.
func (m *Member) assign(members []kmsg.JoinGroupResponseMember) []kmsg.SyncGroupRequestGroupAssignment {
	var all []*claims
	for i := range members {
		c := &claims{id: members[i].MemberID, sort: members[i].MemberID}
		meta := kmsg.NewConsumerMemberMetadata()
		if err := meta.ReadFrom(members[i].ProtocolMetadata); err != nil {
			m.fast.Violate("JoinGroup returns a malformed subscription: " + err.Error())
			continue
		}
		c.generation = meta.Generation
		if m.cfg.Cooperative {
			for _, t := range meta.OwnedPartitions {
				c.owned = append(c.owned, t.Partitions...)
			}
		}
		all = append(all, c)
	}
	if len(all) == 0 {
		return nil
	}
	slices.SortFunc(all, func(a, b *claims) int { return strings.Compare(a.sort, b.sort) }) //pawl:total-order member ids differ
	if !m.cfg.Cooperative {
		n := m.rng.IntN(len(all)) // rotate the order, so that partitions move between members
		all = append(all[n:len(all):len(all)], all[:n]...)
	}
	m.planned = m.cfg.Partitions()
	quota := (m.planned + len(all) - 1) / len(all)
	// If several members claim a partition, the one with the latest generation holds it.
	held := make([][]int32, len(all))
	for p := range int32(m.planned) {
		owner := -1
		for i, c := range all {
			if slices.Contains(c.owned, p) && (owner < 0 || c.generation > all[owner].generation) {
				owner = i
			}
		}
		if owner >= 0 {
			held[owner] = append(held[owner], p)
		}
	}
	taken := map[int32]bool{}
	for i, c := range all {
		for _, p := range held[i] {
			taken[p] = true // even if it must be revoked
			if len(c.gets) < quota {
				c.gets = append(c.gets, p)
			}
		}
	}
	for p := range int32(m.planned) {
		if taken[p] {
			continue
		}
		least := 0
		for i, c := range all {
			if len(c.gets) < len(all[least].gets) {
				least = i
			}
		}
		all[least].gets = append(all[least].gets, p)
	}
	plan := make([]kmsg.SyncGroupRequestGroupAssignment, 0, len(all))
	for _, c := range all {
		a := kmsg.NewConsumerMemberAssignment()
		slices.Sort(c.gets)
		a.Topics = []kmsg.ConsumerMemberAssignmentTopic{{Topic: m.cfg.Topic, Partitions: c.gets}}
		one := kmsg.NewSyncGroupRequestGroupAssignment()
		one.MemberID, one.MemberAssignment = c.id, a.AppendTo(nil)
		plan = append(plan, one)
	}
	return plan
}
