package scenario

// This file checks the partition assignment of the simulated consumer group. Partitions of all topics
// are identified by one number each, which the group's Numbering assigns.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/member"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func ownedPartitions(m *member.Member) []int32 {
	_, partitions, _ := m.Assignment()
	return partitions
}

// snapshot encodes the group's state as a flat list, only so that two states can be compared. For each member
// that has not ended it has the index, the generation (-1 during a rebalance), the number of partitions and
// the partitions.
func (g groupScenario) snapshot() (state []int32) {
	for i, m := range g.Members {
		generation, partitions, settled := m.Assignment()
		if !settled {
			generation = -1
		}
		if !m.Ended() {
			state = append(state, int32(i), generation, int32(len(partitions)))
			state = append(state, partitions...)
		}
	}
	return state
}

// assignmentProblem says why the members' assignment is not complete, exclusive and
// balanced, or returns "".
func (g groupScenario) assignmentProblem() string {
	owners := map[int32]int{} // the index of each partition's member
	previous := int32(-1)     // the generation of the preceding member
	for i, m := range g.Members {
		generation, partitions, settled := m.Assignment()
		switch {
		case m.Ended():
			continue
		case !settled:
			return "not in the group: " + m.Describe()
		case g.Config.GroupProtocol() == swarm.ClassicProtocol && previous >= 0 && generation != previous:
			return fmt.Sprintf("members are in generations %d and %d", previous, generation)
		}
		previous = generation
		for _, p := range partitions {
			if other, taken := owners[p]; taken {
				return fmt.Sprintf("members %d and %d both own partition %d", other, i, p)
			}
			owners[p] = i
		}
	}
	return g.balanceProblem(owners)
}

// balanceProblem says why an assignment is not complete and balanced, or returns "". owners gives the index
// of each partition's member.
//
// The assignment is balanced if no owner has two partitions more than a subscriber of the same topic, which
// could take one. The uniform assignor counts over all topics, and the range assignor topic by topic. Either
// is accepted.
func (g groupScenario) balanceProblem(owners map[int32]int) string {
	existing := 0 // owned partitions that exist
	balancedOverall, balancedByTopic := true, true
	for t := range g.Check.Newest().Topics() {
		shares, problem := g.countByMember(t, owners)
		if problem != "" {
			return problem
		}
		for i, share := range shares {
			existing += max(share, 0)
			for j, other := range shares {
				if share > 0 && other >= 0 { // j subscribes, and so could take a partition from i
					total, otherTotal := len(ownedPartitions(g.Members[i])), len(ownedPartitions(g.Members[j]))
					balancedOverall = balancedOverall && total <= otherTotal+1
					balancedByTopic = balancedByTopic && share <= other+1
				}
			}
		}
	}
	switch {
	case existing < len(owners):
		return "a member owns partitions that do not exist"
	// Balance is required only under KIP-848, because in the other groups a client may assign.
	case g.Config.GroupProtocol() == swarm.ConsumerProtocol && !balancedOverall && !balancedByTopic:
		return "a member owns two partitions more than another that could take one"
	}
	return ""
}

// countByMember counts the partitions of a topic by member, with -1 for one that does not subscribe. It reports a
// problem if a partition is owned by such a member, or has no owner although the topic has a subscriber.
func (g groupScenario) countByMember(t *metadata.Topic, owners map[int32]int) (shares []int, problem string) {
	shares = make([]int, len(g.Members))
	for i, m := range g.Members {
		if m.Ended() || !m.Subscription().Includes(t.Name) {
			shares[i] = -1
		}
	}
	hasSubscriber := slices.Contains(shares, 0)
	for p := range t.Partitions {
		owner, hasOwner := owners[g.Numbering.Number(t.ID, p)]
		switch {
		case hasOwner && shares[owner] < 0:
			return nil, fmt.Sprintf("member %d owns %s-%d without subscribing to it", owner, t.Name, p)
		case hasOwner:
			shares[owner]++
		case hasSubscriber:
			return nil, fmt.Sprintf("%s-%d has no owner", t.Name, p)
		}
	}
	return shares, ""
}

// preferredAssignor returns the assignor that most members of a KIP-848 group ask for, or the default. It returns ""
// for other groups.
func (g groupScenario) preferredAssignor() string {
	if g.Config.GroupProtocol() != swarm.ConsumerProtocol {
		return ""
	}
	votes := map[string]int{}
	for _, m := range g.Members {
		if !m.Ended() {
			votes[m.Assignor()]++
		}
	}
	if votes["range"] > votes["uniform"] {
		return "range"
	}
	return "uniform"
}

// checkRangeAssignment checks the result of the range assignor, if the group prefers it: in sorted order, the
// subscribers of a topic own consecutive ranges, and the first ones get the remainder. A member must have
// joined since the preference changed, so that the assignor has run. It returns false after a violation.
func (g groupScenario) checkRangeAssignment() bool {
	if g.preferredAssignor() != "range" {
		return true
	}
	for t := range g.Check.Newest().Topics() {
		subscribers := slices.DeleteFunc(slices.Clone(g.Members), func(m *member.Member) bool {
			return m.Ended() || !m.Subscription().Includes(t.Name)
		})
		slices.SortStableFunc(subscribers, compareForRange)
		p := int32(0)
		for i, m := range subscribers {
			share := int(t.Partitions) / len(subscribers)
			if i < int(t.Partitions)%len(subscribers) {
				share++
			}
			for range share {
				if !slices.Contains(ownedPartitions(m), g.Numbering.Number(t.ID, p)) {
					g.violate("the preferred assignor is used", "%s is member %d of %d by range but does not own %s-%d",
						m.ID(), i+1, len(subscribers), t.Name, p)
					return false
				}
				p++
			}
		}
	}
	return true
}

// compareForRange orders members as the range assignor does.
func compareForRange(a, b *member.Member) int {
	if a.IsStatic() != b.IsStatic() { // static members come first
		// A dynamic member's instance id is empty, so the reverse order puts it last.
		return cmp.Compare(b.Instance(), a.Instance())
	}
	return cmp.Or(cmp.Compare(a.Instance(), b.Instance()), cmp.Compare(a.ID(), b.ID()))
}

// mustBeSticky reports whether a rebalance must move as few partitions as possible. That holds for the uniform
// assignor if all members have the same subscription. They do unless the run has added topics to choose
// from (TopicsRequested).
func (g groupScenario) mustBeSticky() bool {
	return g.TopicsRequested == 0 && g.preferredAssignor() == "uniform"
}

func (g groupScenario) assignmentsExcept(excluded []*member.Member) (assignments [][]int32) {
	for _, m := range g.Members {
		if !slices.Contains(excluded, m) {
			assignments = append(assignments, ownedPartitions(m))
		}
	}
	return assignments
}

// checkSticky checks that a member's joining or leaving moves no partition between the other members.
// present and absent are their assignments with and without that member; each of the former must be a
// subset of the latter.
func (g groupScenario) checkSticky(present, absent [][]int32) bool {
	for i := range present {
		if slices.ContainsFunc(present[i], func(p int32) bool { return !slices.Contains(absent[i], p) }) {
			g.violate("assignments are sticky", "the other members own %v with one more member and %v without it", present, absent)
			return false
		}
	}
	return true
}
