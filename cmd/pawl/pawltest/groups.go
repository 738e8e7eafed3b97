package pawltest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AwaitCommitted waits until a consumer group has committed offsets past every record that Records returns for
// the topic now. It fails the test after five minutes.
func (c *Cluster) AwaitCommitted(group, topic string) {
	c.t.Helper()
	ends := map[int32]int64{}
	for _, r := range c.read(topic) {
		ends[r.Partition] = r.Offset + 1
	}
	c.awaitFor(applicationTimeout, func() error {
		committed, err := c.committedOffsets(group, topic)
		if err != nil {
			return fmt.Errorf("offsets of group %s: %w", group, err)
		}
		for partition, end := range ends {
			if committed[partition] < end {
				return fmt.Errorf("group %s has committed offset %d of %d in %s/%d", group, committed[partition], end, topic, partition)
			}
		}
		return nil
	})
}

// committedOffsets asks the nodes in turn, since only the group's coordinator has the offsets.
func (c *Cluster) committedOffsets(group, topic string) (_ map[int32]int64, errs error) {
	for _, n := range c.availableNodes() {
		resp, err := n.request(&kmsg.OffsetFetchRequest{Group: group})
		if err == nil {
			err = kerr.ErrorForCode(resp.(*kmsg.OffsetFetchResponse).ErrorCode)
		}
		if err != nil {
			errs = errors.Join(errs, err)
			continue
		}
		offsets := map[int32]int64{}
		for _, t := range resp.(*kmsg.OffsetFetchResponse).Topics {
			for _, p := range t.Partitions {
				if t.Topic == topic {
					offsets[p.Partition] = p.Offset
				}
			}
		}
		return offsets, nil
	}
	if c.lacksOffsetsTopic() { // no group has a coordinator or offsets yet
		return nil, nil
	}
	return nil, errs
}

// lacksOffsetsTopic reports whether __consumer_offsets is known not to exist. The first consumer creates it.
func (c *Cluster) lacksOffsetsTopic() bool {
	for _, n := range c.availableNodes() {
		if metadata, err := n.metadata(); err == nil {
			return !slices.ContainsFunc(metadata.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == "__consumer_offsets" })
		}
	}
	return false
}

// member is a member of a consumer group.
type member struct {
	coordinator *Node
	group, id   string
	instanceID  *string // of a static member
	classic     bool    // it does not use the protocol of KIP-848
}

// members returns the members of the groups whose coordinators respond, sorted by group and id.
func (c *Cluster) members() (all []member) {
	for _, n := range c.availableNodes() {
		resp, err := n.request(kmsg.NewPtrListGroupsRequest())
		if err != nil {
			continue
		}
		for _, g := range resp.(*kmsg.ListGroupsResponse).Groups {
			if g.GroupType == "consumer" {
				all = append(all, n.consumerMembers(g.Group)...)
			} else {
				all = append(all, n.classicMembers(g.Group)...)
			}
		}
	}
	slices.SortFunc(all, func(a, b member) int { return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.id, b.id)) })
	return all
}

func (n *Node) classicMembers(group string) (members []member) {
	resp, err := n.request(&kmsg.DescribeGroupsRequest{Groups: []string{group}})
	if err != nil {
		return nil
	}
	for _, m := range resp.(*kmsg.DescribeGroupsResponse).Groups[0].Members {
		members = append(members, member{coordinator: n, group: group, id: m.MemberID, instanceID: m.InstanceID, classic: true})
	}
	return members
}

func (n *Node) consumerMembers(group string) (members []member) {
	const classicMemberType = 0
	resp, err := n.request(&kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}})
	if err != nil {
		return nil
	}
	for _, m := range resp.(*kmsg.ConsumerGroupDescribeResponse).Groups[0].Members {
		members = append(members, member{coordinator: n, group: group, id: m.MemberID, instanceID: m.InstanceID, classic: m.MemberType == classicMemberType})
	}
	return members
}

// remove leaves the group in the member's name. To the member, that looks as if its session had expired.
func (m member) remove() error {
	if m.classic {
		resp, err := m.coordinator.request(&kmsg.LeaveGroupRequest{Group: m.group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id, InstanceID: m.instanceID}}})
		if err != nil {
			return err
		}
		left := resp.(*kmsg.LeaveGroupResponse)
		err = kerr.ErrorForCode(left.ErrorCode)
		for _, result := range left.Members {
			err = errors.Join(err, kerr.ErrorForCode(result.ErrorCode))
		}
		return err
	}
	const leaveEpoch = -1
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = m.group, m.id, m.instanceID, leaveEpoch
	resp, err := m.coordinator.request(req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode)
}
