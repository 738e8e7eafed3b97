package kafka

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// GroupDescription is the description of a group, combined from the admin APIs.
type GroupDescription struct {
	State    string                       // Dead if the group does not exist
	Members  map[string]MemberDescription // by id
	Listed   bool                         // in ListGroups
	As       string                       // the state in ListGroups, if its version has one
	Offsets  map[int32]int64              // committed, of the first topic
	Assignor string                       // KIP-848 only
	Moving   string                       // describes a KIP-848 member that has not reconciled, if any
}

// MemberDescription is the description of a member.
type MemberDescription struct {
	Has  []int32 // its assignment, numbered by the Catalogue
	Says string  // see DescribeMetadata; empty for the classic protocol
}

// DescribeMetadata formats a member's instance id, rack and subscription.
func DescribeMetadata(instance, rack, regex *string, names []string) string {
	word := func(s *string) string {
		if s == nil {
			return ""
		}
		return *s
	}
	return fmt.Sprintf("instance %q in rack %q, subscribes to %q and %q", word(instance), word(rack), names, word(regex))
}

// Dead is the state of a group that does not exist.
const Dead = "Dead"

// inspector sends the requests of Inspect in sequence, each from the callback of the previous one:
// ConsumerGroupDescribe, DescribeGroups if that finds no KIP-848 group, ListGroups, and one OffsetFetch per
// partition.
type inspector struct {
	c         *Cluster
	catalogue *Catalogue
	group     string
	topic     string
	parts     int
	found     GroupDescription
	done      func(found GroupDescription, ok bool)
}

// Inspect describes a group and fetches its offsets for the first partitions of a topic. ok is
// false if a request failed.
func (c *Cluster) Inspect(group, topic string, partitions int, catalogue *Catalogue, done func(found GroupDescription, ok bool)) {
	i := &inspector{c: c, catalogue: catalogue, group: group, topic: topic, parts: partitions, done: done,
		found: GroupDescription{State: Dead, Members: map[string]MemberDescription{}, Offsets: map[int32]int64{}}}
	i.describe()
}

// ask sends a request to the coordinator and passes the response to next, which either continues the
// inspection and returns 0, or returns an error code. An error ends the inspection as failed.
func (i *inspector) ask(req kmsg.Request, next func(resp kmsg.Response) (code int16)) {
	i.c.AskCoordinator(i.group, req, func(resp kmsg.Response, err error) {
		if err != nil || next(resp) != 0 {
			i.c.ForgetCoordinator(i.group)
			i.done(i.found, false)
		}
	})
}

func (i *inspector) describe() {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{i.group}
	i.ask(req, func(resp kmsg.Response) int16 {
		g := &resp.(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
		switch g.ErrorCode {
		case CodeGroupNotFound:
			i.describeClassic()
			return 0
		case 0:
		default:
			return g.ErrorCode
		}
		i.found.State, i.found.Assignor = g.State, g.AssignorName
		for _, m := range g.Members {
			has, target := i.numbers(&m.Assignment), i.numbers(&m.TargetAssignment)
			// A member has reconciled once it owns its target assignment, and both it and that assignment
			// are at the group's epoch.
			if !slices.Equal(has, target) || m.MemberEpoch != g.Epoch || g.AssignmentEpoch != g.Epoch {
				i.found.Moving = fmt.Sprintf("%s is at epoch %d of %d, owns %v, and its target is %v at epoch %d", m.MemberID, m.MemberEpoch, g.Epoch, has, target, g.AssignmentEpoch)
			}
			i.found.Members[m.MemberID] = MemberDescription{has, DescribeMetadata(m.InstanceID, m.RackID, m.SubscribedTopicRegex, m.SubscribedTopics)}
		}
		i.list()
		return 0
	})
}

func (i *inspector) describeClassic() {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{i.group}
	i.ask(req, func(resp kmsg.Response) int16 {
		g := &resp.(*kmsg.DescribeGroupsResponse).Groups[0]
		if g.ErrorCode != 0 && g.ErrorCode != CodeGroupNotFound {
			return g.ErrorCode
		}
		i.found.State = g.State
		for _, m := range g.Members {
			a := kmsg.NewConsumerMemberAssignment()
			if len(m.MemberAssignment) > 0 && a.ReadFrom(m.MemberAssignment) != nil {
				i.c.Violate("DescribeGroups returns a malformed assignment")
			}
			var has []int32
			for _, t := range a.Topics {
				has = append(has, t.Partitions...)
			}
			slices.Sort(has)
			i.found.Members[m.MemberID] = MemberDescription{Has: has}
		}
		i.list()
		return 0
	})
}

// numbers converts an assignment to the Catalogue's partition numbers, sorted.
func (i *inspector) numbers(a *kmsg.Assignment) (all []int32) {
	for _, t := range a.TopicPartitions {
		for _, p := range t.Partitions {
			all = append(all, i.catalogue.Number(t.TopicID, p))
		}
	}
	slices.Sort(all)
	return all
}

func (i *inspector) list() {
	i.ask(kmsg.NewPtrListGroupsRequest(), func(resp kmsg.Response) int16 {
		r := resp.(*kmsg.ListGroupsResponse)
		if r.ErrorCode != 0 {
			return r.ErrorCode
		}
		for _, g := range r.Groups {
			if g.Group == i.group {
				i.found.Listed, i.found.As = true, g.GroupState
			}
		}
		i.offset(0)
		return 0
	})
}

// offset fetches the committed offsets from one partition on.
func (i *inspector) offset(index int32) {
	if int(index) == i.parts {
		i.done(i.found, true)
		return
	}
	i.ask(FetchOffset(i.group, history.Partition{Topic: i.topic, Index: index}), func(resp kmsg.Response) int16 {
		at, _, code, ok := CommittedIn(resp.(*kmsg.OffsetFetchResponse))
		switch {
		case !ok:
			i.c.Violate("OffsetFetch response does not match the requested partitions")
		case code != 0:
			return code
		case at >= 0:
			i.found.Offsets[index] = at
		}
		i.offset(index + 1)
		return 0
	})
}
