package localcluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
)

// CheckCommitted returns an error unless a consumer group or share group has finished with all these records,
// which are a result of Read.
func (c *Cluster) CheckCommitted(group string, share bool, records []*kgo.Record) error {
	if len(records) == 0 {
		return nil
	}
	committed, err := c.Committed(group, share, records[0].Topic)
	if err != nil {
		return err
	}
	for _, r := range slices.Backward(records) {
		if committed[r.Partition] <= r.Offset {
			return fmt.Errorf("group %s has committed offset %d of %d in %s/%d", group, committed[r.Partition], r.Offset+1, r.Topic, r.Partition)
		}
	}
	return nil
}

// Committed returns a group's offsets in a topic, by partition.
func (c *Cluster) Committed(group string, share bool, topic string) (map[int32]int64, error) {
	committed := map[int32]int64{}
	topics, err := c.Topics()
	if err != nil || topics["__consumer_offsets"] == 0 { // the first consumer creates it
		return committed, err
	}
	if err := c.atCoordinator(func(n *Node) error { return n.readOffsets(group, share, topic, committed) }); err != nil {
		return nil, fmt.Errorf("offsets of group %s: %w", group, err)
	}
	return committed, nil
}

// atCoordinator calls send with the nodes in turn, until one is the coordinator.
func (c *Cluster) atCoordinator(send func(*Node) error) error {
	for _, n := range c.availableNodes() {
		if !n.HasStarted() {
			continue
		}
		if err := send(n); !errors.Is(err, kerr.NotCoordinator) {
			return err
		}
	}
	return kerr.CoordinatorNotAvailable
}

func (n *Node) readOffsets(group string, share bool, topic string, offsets map[int32]int64) error {
	read := n.client().CommittedOffsets
	if share {
		read = n.client().ShareOffsets
	}
	groups, err := read(kclient.AnyNode, group)
	if err != nil {
		return err
	}
	for _, o := range groups[0].Offsets {
		if o.Topic == topic {
			offsets[o.Partition] = o.Offset
		}
	}
	return groups[0].Err
}

// RemoveMember leaves a group in the name of a member, to which that looks as if its session had expired.
// heartbeat is the member's heartbeat API, which tells the protocols apart.
func (c *Cluster) RemoveMember(heartbeat kmsg.Key, group, id string) error {
	const leaveEpoch, unchanged = -1, -1
	var req kmsg.Request
	switch heartbeat {
	case kmsg.ConsumerGroupHeartbeat:
		req = &kmsg.ConsumerGroupHeartbeatRequest{Group: group, MemberID: id, MemberEpoch: leaveEpoch, RebalanceTimeoutMillis: unchanged}
	case kmsg.ShareGroupHeartbeat:
		req = &kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: id, MemberEpoch: leaveEpoch}
	case kmsg.StreamsGroupHeartbeat:
		req = &kmsg.StreamsGroupHeartbeatRequest{Group: group, MemberID: id, MemberEpoch: leaveEpoch, RebalanceTimeoutMillis: unchanged}
	default:
		req = &kmsg.LeaveGroupRequest{Group: group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: id}}}
	}
	return c.atCoordinator(func(n *Node) error {
		resp, err := n.request(req)
		if err != nil {
			return err
		}
		var code int16
		switch resp := resp.(type) {
		case *kmsg.ConsumerGroupHeartbeatResponse:
			code = resp.ErrorCode
		case *kmsg.ShareGroupHeartbeatResponse:
			code = resp.ErrorCode
		case *kmsg.StreamsGroupHeartbeatResponse:
			code = resp.ErrorCode
		case *kmsg.LeaveGroupResponse:
			code = resp.ErrorCode
			for _, m := range resp.Members {
				code = cmp.Or(code, m.ErrorCode)
			}
		}
		return kerr.ErrorForCode(code)
	})
}
