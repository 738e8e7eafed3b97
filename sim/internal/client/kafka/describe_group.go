package kafka

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// GroupDescription is the description of a group, combined from the admin APIs.
type GroupDescription struct {
	State        string                       // "Dead" if the group does not exist
	Members      map[string]MemberDescription // by id
	Listed       bool                         // in ListGroups
	ListedState  string                       // the state in ListGroups, if its version has one
	Offsets      map[int32]int64              // the committed offsets of DescribeGroup's topic, by partition
	Assignor     string                       // KIP-848 only
	Unreconciled string                       // describes a KIP-848 member that has not reconciled, if any
}

// MemberDescription is the description of a member.
type MemberDescription struct {
	// Has is the member's assignment. A PartitionNumbering gives each partition of any topic a single number.
	Has []int32
	// Says is the member's metadata, as formatted by FormatMemberMetadata. It is empty for the classic
	// protocol.
	Says string
}

// FormatMemberMetadata formats a member's instance id, rack and subscription.
func FormatMemberMetadata(instance, rack, regex *string, names []string) string {
	return fmt.Sprintf("instance %q in rack %q, subscribes to %q and %q", orEmpty(instance), orEmpty(rack), names, orEmpty(regex))
}

// orEmpty returns the value of a nullable string, or "" for null.
func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// GroupStateDead is the state of a group that does not exist.
const GroupStateDead = "Dead"

// groupDescriber sends the requests of Cluster.DescribeGroup in sequence, each from the callback of the
// previous one: ConsumerGroupDescribe, DescribeGroups if that finds no KIP-848 group, ListGroups, and one
// OffsetFetch per partition.
type groupDescriber struct {
	cluster     *Cluster
	numbering   *PartitionNumbering
	group       string
	topic       string
	partitions  int
	description GroupDescription
	done        func(found GroupDescription, ok bool)
}

// DescribeGroup describes a group and fetches its offsets for the first partitions of a topic. ok is
// false if a request failed.
func (c *Cluster) DescribeGroup(group, topic string, partitions int, numbering *PartitionNumbering,
	done func(description GroupDescription, ok bool)) {
	d := &groupDescriber{cluster: c, numbering: numbering, group: group, topic: topic, partitions: partitions, done: done,
		description: GroupDescription{State: GroupStateDead, Members: map[string]MemberDescription{}, Offsets: map[int32]int64{}}}
	d.describeConsumerGroup()
}

// send sends a request to the coordinator and passes the response to next, which either sends the next
// request and returns 0, or returns an error code. An error ends the sequence as failed.
func (d *groupDescriber) send(req kmsg.Request, next func(resp kmsg.Response) (code int16)) {
	d.cluster.SendToCoordinator(d.group, req, func(resp kmsg.Response, err error) {
		if err == nil && next(resp) == 0 {
			return
		}
		d.cluster.InvalidateCoordinator(d.group)
		d.done(d.description, false)
	})
}

func (d *groupDescriber) describeConsumerGroup() {
	req := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{d.group}}
	d.send(req, func(resp kmsg.Response) int16 {
		g := &resp.(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
		if g.ErrorCode == CodeGroupNotFound {
			d.describeClassicGroup()
			return 0
		}
		if g.ErrorCode != 0 {
			return g.ErrorCode
		}
		d.description.State = g.State
		d.description.Assignor = g.AssignorName
		for _, m := range g.Members {
			assigned := d.partitionNumbers(&m.Assignment)
			target := d.partitionNumbers(&m.TargetAssignment)
			// A member has reconciled once it owns its target assignment, and both it and that assignment
			// are at the group's epoch.
			if !slices.Equal(assigned, target) || m.MemberEpoch != g.Epoch || g.AssignmentEpoch != g.Epoch {
				d.description.Unreconciled = fmt.Sprintf("%s is at epoch %d of %d, owns %v, and its target is %v at epoch %d",
					m.MemberID, m.MemberEpoch, g.Epoch, assigned, target, g.AssignmentEpoch)
			}
			d.description.Members[m.MemberID] = MemberDescription{
				Has:  assigned,
				Says: FormatMemberMetadata(m.InstanceID, m.RackID, m.SubscribedTopicRegex, m.SubscribedTopics),
			}
		}
		d.listGroups()
		return 0
	})
}

func (d *groupDescriber) describeClassicGroup() {
	req := &kmsg.DescribeGroupsRequest{Groups: []string{d.group}}
	d.send(req, func(resp kmsg.Response) int16 {
		g := &resp.(*kmsg.DescribeGroupsResponse).Groups[0]
		if g.ErrorCode != 0 && g.ErrorCode != CodeGroupNotFound {
			return g.ErrorCode
		}
		d.description.State = g.State
		for _, m := range g.Members {
			assignment := kmsg.NewConsumerMemberAssignment()
			if len(m.MemberAssignment) > 0 {
				if err := assignment.ReadFrom(m.MemberAssignment); err != nil {
					d.cluster.Violate("DescribeGroups returns a malformed assignment")
				}
			}
			var assigned []int32
			for _, t := range assignment.Topics {
				assigned = append(assigned, t.Partitions...)
			}
			slices.Sort(assigned)
			d.description.Members[m.MemberID] = MemberDescription{Has: assigned}
		}
		d.listGroups()
		return 0
	})
}

// partitionNumbers converts an assignment to sorted partition numbers.
func (d *groupDescriber) partitionNumbers(a *kmsg.Assignment) (all []int32) {
	for _, t := range a.TopicPartitions {
		for _, p := range t.Partitions {
			all = append(all, d.numbering.Number(t.TopicID, p))
		}
	}
	slices.Sort(all)
	return all
}

func (d *groupDescriber) listGroups() {
	d.send(kmsg.NewPtrListGroupsRequest(), func(resp kmsg.Response) int16 {
		r := resp.(*kmsg.ListGroupsResponse)
		if r.ErrorCode != 0 {
			return r.ErrorCode
		}
		for _, g := range r.Groups {
			if g.Group == d.group {
				d.description.Listed = true
				d.description.ListedState = g.GroupState
			}
		}
		d.fetchOffsets(0)
		return 0
	})
}

// fetchOffsets fetches the committed offsets from one partition on.
func (d *groupDescriber) fetchOffsets(index int32) {
	if int(index) == d.partitions {
		d.done(d.description, true)
		return
	}
	d.send(OffsetFetchRequest(d.group, history.Partition{Topic: d.topic, Index: index}), func(resp kmsg.Response) int16 {
		committed, _, code, ok := DecodeOffsetFetch(resp.(*kmsg.OffsetFetchResponse))
		switch {
		case !ok:
			d.cluster.Violate("OffsetFetch response does not match the requested partitions")
		case code != 0:
			return code
		case committed >= 0:
			d.description.Offsets[index] = committed
		}
		d.fetchOffsets(index + 1)
		return 0
	})
}
