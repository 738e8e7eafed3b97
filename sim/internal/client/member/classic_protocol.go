package member

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// This file is a simulated consumer's side of the classic group protocol: JoinGroup, SyncGroup, Heartbeat and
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
		m.revoke(m.owned)
	}
	// The version of the subscription varies. Version 2 adds the generation, which cooperative members need,
	// and version 3 the rack.
	meta := kmsg.NewConsumerMemberMetadata()
	meta.Version = int16(1 + m.rng.IntN(3))
	meta.Topics = m.subscription.names
	meta.Generation = m.generation
	if m.cfg.Cooperative || m.rack != nil {
		meta.Version, meta.Rack = 3, m.rack
	}
	if len(m.owned) > 0 {
		meta.OwnedPartitions = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: m.cfg.Topic, Partitions: m.owned}}
	}

	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.MemberID, req.InstanceID = m.cfg.Group, m.identity.ID, m.instanceID()
	req.ProtocolType = "consumer"
	req.SessionTimeoutMillis = int32(m.cfg.SessionTimeout / time.Millisecond)
	req.RebalanceTimeoutMillis = int32(m.cfg.RebalanceTimeout / time.Millisecond)
	proto := kmsg.JoinGroupRequestProtocol{Name: m.protocolName(), Metadata: meta.AppendTo(nil)}
	req.Protocols = append(req.Protocols, proto)
	m.sendToCoordinator(m.rebalanceCluster, req, func(resp kmsg.Response, err error) {
		if err != nil {
			m.scheduleRetry()
			return
		}
		m.handleJoinGroup(resp.(*kmsg.JoinGroupResponse))
	})
}

// handleJoinGroup handles a JoinGroup response. The group leader computes the assignment. A misbehaving
// member sometimes crashes or stalls instead of sending SyncGroup.
func (m *Member) handleJoinGroup(r *kmsg.JoinGroupResponse) {
	if r.ErrorCode == kafka.CodeMemberIDRequired {
		m.identity.ID = r.MemberID
		if !m.wellBehaved && m.rng.IntN(10) == 0 {
			m.count("member forgets the id that it is told")
			m.identity.ID = ""
		}
		m.scheduleRetry()
		return
	}
	if m.handleError(r.ErrorCode) {
		return
	}
	// The response must have a member id, and a dynamic member that already has one must keep it.
	mustKeepID := m.identity.ID != "" && m.cfg.InstanceID == ""
	if r.MemberID == "" || mustKeepID && r.MemberID != m.identity.ID {
		m.cluster.Violate("JoinGroup returns another member id")
	}
	if m.identity.ID != r.MemberID {
		m.revoke(m.owned) // they belonged to the old id
		m.identity.ID = r.MemberID
	}

	m.generation = r.Generation
	m.protocol = r.Protocol
	m.state = memberSyncing
	m.firstStalledHeartbeat = clock.Never
	m.isLeader = r.LeaderID == r.MemberID
	m.groupAssignment, m.plannedPartitions = nil, 0
	switch {
	case m.isLeader && r.SkipAssignment: // the assignment from before its restart stands
		m.plannedPartitions = m.cfg.Partitions()
	case m.isLeader:
		m.count("member leads")
		m.groupAssignment = m.assign(r.Members)
	}
	if !m.wellBehaved {
		switch m.rng.IntN(25) {
		case 0:
			m.count("member dies before it has its assignment")
			m.crash()
			m.scheduleTurn(kernel.Between(m.rng, 0, 2*m.cfg.SessionTimeout))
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

// syncGroup sends SyncGroup, with all assignments if the member is the leader.
func (m *Member) syncGroup() {
	req := kmsg.NewPtrSyncGroupRequest()
	protocolType := "consumer"
	req.Group, req.Generation, req.MemberID, req.InstanceID = m.cfg.Group, m.generation, m.identity.ID, m.instanceID()
	req.ProtocolType, req.Protocol = &protocolType, m.protocol
	req.GroupAssignment = m.groupAssignment
	if m.protocol == nil || *m.protocol == "" { // old versions omit it
		name := m.protocolName()
		req.Protocol = &name
	}
	sentAt := m.k.Now()
	m.sendToCoordinator(m.rebalanceCluster, req, func(resp kmsg.Response, err error) {
		if err != nil {
			m.scheduleRetry()
			return
		}
		m.handleSyncGroup(resp.(*kmsg.SyncGroupResponse), sentAt)
	})
}

// handleSyncGroup adopts the assignment in a SyncGroup response, and revokes the partitions that it lacks.
func (m *Member) handleSyncGroup(r *kmsg.SyncGroupResponse, sentAt clock.Instant) {
	if m.handleError(r.ErrorCode) {
		return
	}
	assignment := kmsg.NewConsumerMemberAssignment()
	if len(r.MemberAssignment) > 0 {
		if err := assignment.ReadFrom(r.MemberAssignment); err != nil {
			m.cluster.Violate("SyncGroup: " + err.Error())
			return
		}
		m.checkAssignedTopics(r.MemberAssignment[len(assignment.AppendTo(nil)):])
	}
	var assigned []int32
	for _, t := range assignment.Topics {
		assigned = append(assigned, t.Partitions...)
	}
	slices.Sort(assigned)
	revoked := slices.DeleteFunc(slices.Clone(m.owned), func(p int32) bool { return slices.Contains(assigned, p) })
	m.revoke(revoked)
	m.owned = assigned
	m.state = memberStable
	m.groupAssignment = nil
	m.earliestRebalanceStart = sentAt
	// In a consumer group, a heartbeat before SyncGroup may have told the member to rejoin. As in Kafka, SyncGroup
	// can then succeed, and does not cancel the rebalance timeout.
	if m.cfg.MixedProtocols {
		m.earliestRebalanceStart = min(sentAt, m.firstStalledHeartbeat)
	}
	m.reportAssignment(sentAt, m.owned)
	if len(revoked) > 0 { // rejoin, so that a second rebalance reassigns the revoked partitions
		m.state = memberJoining
		m.scheduleTurn(0)
		return
	}
	m.scheduleHeartbeat()
}

// heartbeatClassic sends a Heartbeat. Success confirms a stable member's assignment. A misbehaving member
// sometimes ignores REBALANCE_IN_PROGRESS and keeps sending heartbeats instead of rejoining.
func (m *Member) heartbeatClassic() {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.Generation, req.MemberID, req.InstanceID = m.cfg.Group, m.generation, m.identity.ID, m.instanceID()
	sentAt := m.k.Now()
	if m.state == memberStalled {
		m.firstStalledHeartbeat = min(m.firstStalledHeartbeat, sentAt)
	}
	m.sendToCoordinator(m.cluster, req, func(resp kmsg.Response, err error) {
		if err != nil {
			m.scheduleRetry()
			return
		}
		code := resp.(*kmsg.HeartbeatResponse).ErrorCode
		if m.state == memberStable && code == kafka.CodeRebalanceInProgress && !m.wellBehaved && m.rng.IntN(8) == 0 {
			m.count("member never joins again")
			m.state = memberNotRejoining
		}
		if code == kafka.CodeRebalanceInProgress && (m.state == memberStalled || m.state == memberNotRejoining) {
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
			m.earliestRebalanceStart = sentAt
			m.reportAssignment(sentAt, m.owned)
			// The leader starts a rebalance if the topic has partitions that its assignment does not cover.
			if m.isLeader && m.plannedPartitions < m.cfg.Partitions() {
				m.count("member leads a group whose topic has grown")
				m.state = memberJoining
			}
		}
		m.scheduleHeartbeat()
	})
}

// leave leaves the group without waiting for the response.
func (m *Member) leave() {
	m.revoke(m.owned)
	m.checker.Leaving(m.identity)
	if m.cfg.ConsumerProtocol {
		epoch := int32(leaveGroupEpoch)
		if m.cfg.InstanceID != "" && m.rng.IntN(2) == 0 {
			epoch = staticLeaveEpoch
		}
		m.leaveConsumer(epoch)
		return
	}
	req := &kmsg.LeaveGroupRequest{Group: m.cfg.Group, MemberID: m.identity.ID}
	entry := kmsg.LeaveGroupRequestMember{MemberID: m.identity.ID, InstanceID: m.instanceID()}
	req.Members = append(req.Members, entry)
	identity := m.identity
	confirmed := m.confirmed
	m.cluster.SendToCoordinator(m.cfg.Group, req, func(resp kmsg.Response, err error) {
		if err != nil {
			return
		}
		r := resp.(*kmsg.LeaveGroupResponse)
		code := r.ErrorCode
		for _, entry := range r.Members {
			code = max(code, entry.ErrorCode)
		}
		// The member had already been removed. The checker decides whether its session could have expired.
		if code == kafka.CodeUnknownMember {
			m.checker.Evicted(identity, confirmed, m.k.Now(), "UNKNOWN_MEMBER_ID for LeaveGroup")
		}
	})
}
