package scenario

// This file checks the partition assignment of the simulated consumer group. Partitions of all topics
// are identified by one number each, which the group's Catalogue assigns.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/member"
	"github.com/pawlbroker/pawl/sim/internal/workload"
)

func owned(m *member.Member) []int32 {
	_, partitions, _ := m.Assignment()
	return partitions
}

// snapshot encodes the group's state as a flat list, only so that two states can be compared. For each member
// that has not ended it has the index, the generation (-1 during a rebalance), the number of partitions and
// the partitions.
func (g group) snapshot() (state []int32) {
	for i, m := range g.Members {
		generation, partitions, settled := m.Assignment()
		if !settled {
			generation = -1
		}
		if !m.Ended() {
			state = append(append(state, int32(i), generation, int32(len(partitions))), partitions...)
		}
	}
	return state
}

// assignmentProblem says why the members' assignment is not complete, exclusive and
// balanced, or returns "".
func (g group) assignmentProblem() string {
	// owners maps each partition to a member's index. previous is the generation of the preceding member.
	owners, previous := map[int32]int{}, int32(-1)
	for i, m := range g.Members {
		generation, partitions, settled := m.Assignment()
		switch {
		case m.Ended():
			continue
		case !settled:
			return "not in the group: " + m.Describe()
		case g.Config.MemberKind == workload.ClassicProtocol && previous >= 0 && generation != previous:
			return fmt.Sprintf("members are in generations %d and %d", previous, generation)
		}
		previous = generation
		for _, p := range partitions {
			if other, twice := owners[p]; twice {
				return fmt.Sprintf("members %d and %d both own partition %d", other, i, p)
			}
			owners[p] = i
		}
	}
	// Go through the topics. shares[i] is how many partitions of the topic member i owns, or -1 if it does
	// not subscribe. existing adds them up, so it falls short of len(owners) if an owned partition does not
	// exist.
	//
	// The assignment is balanced if no owner i has two partitions more than a subscriber j of the same
	// topic, which could take one. The uniform assignor counts over all topics, and the range assignor
	// topic by topic. Either is accepted.
	existing, balancedOverall, balancedByTopic := 0, true, true
	for t := range g.Check.Newest().Topics() {
		shares, problem := g.shares(t, owners)
		if problem != "" {
			return problem
		}
		for i, share := range shares {
			existing += max(share, 0)
			for j, other := range shares {
				if share > 0 && other >= 0 {
					balancedOverall = balancedOverall && len(owned(g.Members[i])) <= len(owned(g.Members[j]))+1
					balancedByTopic = balancedByTopic && share <= other+1
				}
			}
		}
	}
	switch {
	case existing < len(owners):
		return "a member owns partitions that do not exist"
	// Balance is required only under KIP-848, because in the other groups a client may assign.
	case g.Config.MemberKind == workload.ConsumerProtocol && !balancedOverall && !balancedByTopic:
		return "a member owns two partitions more than another that could take one"
	}
	return ""
}

// shares counts the partitions of a topic by member, with -1 for one that does not subscribe. It reports a
// problem if a partition is owned by such a member, or has no owner although the topic has a subscriber.
func (g group) shares(t *metadata.Topic, owners map[int32]int) (shares []int, problem string) {
	shares = make([]int, len(g.Members))
	for i, m := range g.Members {
		if m.Ended() || !m.Subscription().To(t.Name) {
			shares[i] = -1
		}
	}
	subscribed := slices.Contains(shares, 0)
	for p := range t.Partitions {
		switch owner, ok := owners[g.Catalogue.Number(t.ID, p)]; {
		case ok && shares[owner] < 0:
			return nil, fmt.Sprintf("member %d owns %s-%d without subscribing to it", owner, t.Name, p)
		case ok:
			shares[owner]++
		case subscribed:
			return nil, fmt.Sprintf("%s-%d has no owner", t.Name, p)
		}
	}
	return shares, ""
}

// assignor returns the assignor that most members of a KIP-848 group ask for, or the default. It returns ""
// for other groups.
func (g group) assignor() string {
	if g.Config.MemberKind != workload.ConsumerProtocol {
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
func (g group) checkRangeAssignment() bool {
	if g.assignor() != "range" {
		return true
	}
	for t := range g.Check.Newest().Topics() {
		subscribers := slices.DeleteFunc(slices.Clone(g.Members), func(m *member.Member) bool { return m.Ended() || !m.Subscription().To(t.Name) })
		slices.SortStableFunc(subscribers, func(a, b *member.Member) int {
			if a.Static() != b.Static() { // static members come first
				// A dynamic member's instance id is empty, so the reverse order puts it last.
				return cmp.Compare(b.Instance(), a.Instance())
			}
			return cmp.Or(cmp.Compare(a.Instance(), b.Instance()), cmp.Compare(a.ID(), b.ID()))
		})
		p := int32(0)
		for i, m := range subscribers {
			share := int(t.Partitions) / len(subscribers)
			if i < int(t.Partitions)%len(subscribers) {
				share++
			}
			for range share {
				if !slices.Contains(owned(m), g.Catalogue.Number(t.ID, p)) {
					g.violate("the preferred assignor is used", "%s is member %d of %d by range but does not own %s-%d", m.ID(), i+1, len(subscribers), t.Name, p)
					return false
				}
				p++
			}
		}
	}
	return true
}

// sticky reports whether a rebalance must move as few partitions as possible. That holds for the uniform
// assignor if all members have the same subscription. They do unless the run has added topics to choose
// from (TopicsRequested).
func (g group) sticky() bool { return g.TopicsRequested == 0 && g.assignor() == "uniform" }

func (g group) assignmentsExcept(excluded []*member.Member) (assignments [][]int32) {
	for _, m := range g.Members {
		if !slices.Contains(excluded, m) {
			assignments = append(assignments, owned(m))
		}
	}
	return assignments
}

// checkSticky checks that a member's joining or leaving moves no partition between the other members.
// present and absent are their assignments with and without that member; each of the former must be a
// subset of the latter.
func (g group) checkSticky(present, absent [][]int32) bool {
	for i := range present {
		if slices.ContainsFunc(present[i], func(p int32) bool { return !slices.Contains(absent[i], p) }) {
			g.violate("assignments are sticky", "the other members own %v with one more member and %v without it", present, absent)
			return false
		}
	}
	return true
}
