package member

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// This file implements the classic group protocol: JoinGroup, SyncGroup, Heartbeat and
// LeaveGroup.

func (m *Member) protocolName() string {
	if m.cfg.Cooperative {
		return "cooperative"
	}
	return "range"
}

// joinClassic sends JoinGroup. An eager member revokes its partitions first.
func (m *Member) joinClassic() {
	if !m.cfg.Cooperative {
		m.drop(m.owned)
	}
	// The version of the subscription varies. Version 2 adds the generation, which cooperative members need,
	// and version 3 the rack.
	meta := kmsg.NewConsumerMemberMetadata()
	meta.Version, meta.Topics, meta.Generation = int16(1+m.rng.IntN(3)), []string{m.cfg.Topic}, m.generation
	if m.cfg.Cooperative || m.rack != nil {
		meta.Version, meta.Rack = 3, m.rack
	}
	if len(m.owned) > 0 {
		meta.OwnedPartitions = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: m.cfg.Topic, Partitions: m.owned}}
	}
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.MemberID, req.InstanceID, req.ProtocolType = m.cfg.Group, m.identity.ID, m.instance(), "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = int32(m.cfg.Session/time.Millisecond), int32(m.cfg.Rebalance/time.Millisecond)
	proto := kmsg.NewJoinGroupRequestProtocol()
	proto.Name, proto.Metadata = m.protocolName(), meta.AppendTo(nil)
	req.Protocols = append(req.Protocols, proto)
	m.ask(m.slow, req, func(resp kmsg.Response, err error) {
		if err != nil {
			m.retry()
			return
		}
		m.joined(resp.(*kmsg.JoinGroupResponse))
	})
}

// joined handles a JoinGroup response. The group leader computes the assignment. A misbehaving
// member sometimes crashes or stalls instead of sending SyncGroup.
func (m *Member) joined(r *kmsg.JoinGroupResponse) {
	if r.ErrorCode == kafka.CodeMemberIDRequired {
		m.identity.ID = r.MemberID
		if !m.wellBehaved && m.rng.IntN(10) == 0 {
			m.count("member forgets the id that it is told")
			m.identity.ID = ""
		}
		m.retry()
		return
	}
	if m.handleError(r.ErrorCode) {
		return
	}
	// The response must have a member id, and a dynamic member that already has one must keep it.
	if r.MemberID == "" || m.identity.ID != "" && m.cfg.Instance == "" && r.MemberID != m.identity.ID {
		m.fast.Violate("JoinGroup returns another member id")
	}
	if m.identity.ID != r.MemberID {
		m.drop(m.owned) // they belonged to the old id
		m.identity.ID = r.MemberID
	}
	m.generation, m.protocol = r.Generation, r.Protocol
	m.state, m.plan = memberSyncing, nil
	m.leads, m.planned = r.LeaderID == r.MemberID, 0
	switch {
	case m.leads && r.SkipAssignment: // the assignment from before its restart stands
		m.planned = m.cfg.Partitions()
	case m.leads:
		m.count("member leads")
		m.plan = m.assign(r.Members)
	}
	if !m.wellBehaved {
		switch m.rng.IntN(25) {
		case 0:
			m.count("member dies before it has its assignment")
			m.die()
			m.scheduleTurn(kernel.Between(m.rng, 0, 2*m.cfg.Session))
			return
		case 1:
			m.count("member never asks for its assignment")
			m.state = memberStalled
			m.scheduleHeartbeat()
			return
		}
	}
	m.scheduleTurn(0)
}

// sync sends SyncGroup, with all assignments if the member is the leader.
func (m *Member) sync() {
	req := kmsg.NewPtrSyncGroupRequest()
	kind := "consumer"
	req.Group, req.Generation, req.MemberID, req.InstanceID = m.cfg.Group, m.generation, m.identity.ID, m.instance()
	req.ProtocolType, req.Protocol, req.GroupAssignment = &kind, m.protocol, m.plan
	if m.protocol == nil || *m.protocol == "" { // old versions omit it
		name := m.protocolName()
		req.Protocol = &name
	}
	asked := m.k.Now()
	m.ask(m.slow, req, func(resp kmsg.Response, err error) {
		if err != nil {
			m.retry()
			return
		}
		r := resp.(*kmsg.SyncGroupResponse)
		if m.handleError(r.ErrorCode) {
			return
		}
		a := kmsg.NewConsumerMemberAssignment()
		if len(r.MemberAssignment) > 0 {
			if err := a.ReadFrom(r.MemberAssignment); err != nil {
				m.fast.Violate("SyncGroup: " + err.Error())
				return
			}
		}
		var mine []int32
		for _, t := range a.Topics {
			mine = append(mine, t.Partitions...)
		}
		slices.Sort(mine)
		lost := slices.DeleteFunc(slices.Clone(m.owned), func(p int32) bool { return slices.Contains(mine, p) })
		m.drop(lost)
		m.owned, m.state, m.plan = mine, memberStable, nil
		m.rebalanceFrom = asked
		m.reportAssignment(asked, m.owned)
		if len(lost) > 0 { // rejoin, so that a second rebalance reassigns the revoked partitions
			m.state = memberJoining
			m.scheduleTurn(0)
			return
		}
		m.scheduleHeartbeat()
	})
}

// heartbeatClassic sends a Heartbeat. Success confirms a stable member's assignment. A misbehaving member
// sometimes ignores REBALANCE_IN_PROGRESS and keeps sending heartbeats instead of rejoining.
func (m *Member) heartbeatClassic() {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.Generation, req.MemberID, req.InstanceID = m.cfg.Group, m.generation, m.identity.ID, m.instance()
	asked := m.k.Now()
	m.ask(m.fast, req, func(resp kmsg.Response, err error) {
		if err != nil {
			m.retry()
			return
		}
		code := resp.(*kmsg.HeartbeatResponse).ErrorCode
		if m.state == memberStable && code == kafka.CodeRebalance && !m.wellBehaved && m.rng.IntN(8) == 0 {
			m.count("member never joins again")
			m.state = memberNotRejoining
		}
		if code == kafka.CodeRebalance && (m.state == memberStalled || m.state == memberNotRejoining) {
			m.scheduleHeartbeat() // ignored until the member is removed
			return
		}
		if m.handleError(code) {
			return
		}
		if m.state == memberNotRejoining { // a new coordinator has no rebalance in progress
			m.state = memberStable
		}
		if m.state == memberStable {
			m.rebalanceFrom = asked
			m.reportAssignment(asked, m.owned)
			// The leader starts a rebalance if the topic has partitions that its assignment does not cover.
			if m.leads && m.planned < m.cfg.Partitions() {
				m.count("member leads a group whose topic has grown")
				m.state = memberJoining
			}
		}
		m.scheduleHeartbeat()
	})
}

// leave leaves the group without waiting for the response.
func (m *Member) leave() {
	m.drop(m.owned)
	m.checker.Leaves(m.identity)
	if m.cfg.Consumer {
		epoch := int32(leavesForGood)
		if m.cfg.Instance != "" && m.rng.IntN(2) == 0 {
			epoch = leavesForAWhile
		}
		m.leaveConsumer(epoch)
		return
	}
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = m.cfg.Group, m.identity.ID
	one := kmsg.NewLeaveGroupRequestMember()
	one.MemberID, one.InstanceID = m.identity.ID, m.instance()
	req.Members = append(req.Members, one)
	who, told := m.identity, m.confirmed
	m.fast.AskCoordinator(m.cfg.Group, req, func(resp kmsg.Response, err error) {
		if err != nil {
			return
		}
		r := resp.(*kmsg.LeaveGroupResponse)
		code := r.ErrorCode
		for _, one := range r.Members {
			code = max(code, one.ErrorCode)
		}
		// The member had already been removed. The checker decides whether its session could have expired.
		if code == kafka.CodeUnknownMember {
			m.checker.Expelled(who, told, m.k.Now(), "UNKNOWN_MEMBER_ID for LeaveGroup")
		}
	})
}
