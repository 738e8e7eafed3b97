package member

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
)

// StopMisbehaving makes the member behave correctly from now on. With exit, its process ends for good.
func (m *Member) StopMisbehaving(exit bool) {
	m.wellBehaved = true
	if exit {
		m.crash()
		m.ended = true
	}
}

// Assignment returns the member's generation and assignment, and whether it has finished rebalancing.
func (m *Member) Assignment() (generation int32, owned []int32, settled bool) {
	settled = m.ended || m.state == memberStable && len(m.revoking) == 0
	return m.generation, m.owned, settled
}

// Ended reports whether the member is gone for good.
func (m *Member) Ended() bool { return m.ended }

// Describe formats the member's state.
func (m *Member) Describe() string {
	return fmt.Sprintf("member %d %q instance=%q consumer=%t state=%d generation=%d owned=%v revoking=%v ended=%t",
		m.number, m.identity.ID, m.cfg.InstanceID, m.cfg.ConsumerProtocol, m.state, m.generation, m.owned, m.revoking, m.ended)
}

// Stalled reports whether the member is withholding its SyncGroup, as if its assignor hung.
func (m *Member) Stalled() bool { return !m.ended && m.state == memberStalled }

// Resume makes a stalled member send SyncGroup.
func (m *Member) Resume() {
	m.requestID++ // cancels the pending request and timer
	m.state = memberSyncing
	m.scheduleTurn(0)
}

// Rejoin makes a dynamic member leave and rejoin, and reports whether it does.
func (m *Member) Rejoin() bool {
	if m.ended || m.cfg.InstanceID != "" || m.state != memberStable {
		return false
	}
	m.leave()
	m.crash()
	m.scheduleTurn(0)
	return true
}

// Revive restarts a member after LeaveForGood.
func (m *Member) Revive() {
	m.ended = false
	m.scheduleTurn(0)
}

// Restart restarts a static member, and reports whether it does.
func (m *Member) Restart() bool {
	if m.ended || m.cfg.InstanceID == "" || m.state != memberStable {
		return false
	}
	m.revoke(m.owned)
	if m.cfg.ConsumerProtocol {
		m.leaveConsumer(staticLeaveEpoch)
	}
	m.crash()
	m.scheduleTurn(0)
	return true
}

// DropPattern removes the pattern from the subscription, and reports whether there was one.
func (m *Member) DropPattern() bool {
	if m.ended || m.subscription.regex == "" {
		return false
	}
	m.subscription = Subscribe("", m.subscription.names...)
	m.sendFullHeartbeat = true
	return true
}

// StopConsuming stops fetches and commits.
func (m *Member) StopConsuming() { m.consumingStopped = true }

// ResumeConsuming undoes StopConsuming.
func (m *Member) ResumeConsuming() { m.consumingStopped = false }

// LeaveForGood makes the member leave for good. A classic static member stops without LeaveGroup.
func (m *Member) LeaveForGood() {
	if m.ended {
		return
	}
	if m.state != memberDown && (m.cfg.InstanceID == "" || m.cfg.ConsumerProtocol) {
		m.leave()
	}
	m.crash()
	m.ended = true
}

// ID returns the member id.
func (m *Member) ID() string { return m.identity.ID }

// Coordinator returns the cached coordinator, or -1.
func (m *Member) Coordinator() int {
	return m.cluster.Coordinator(kafka.CoordinatorOf(m.cfg.Group))
}

// Metadata returns the metadata that the member has sent, formatted by kafka.FormatMemberMetadata.
func (m *Member) Metadata() string {
	return kafka.FormatMemberMetadata(m.instanceID(), m.rack, &m.subscription.regex, slices.Sorted(slices.Values(m.subscription.names)))
}

// Assignor returns the preferred assignor under KIP-848, or "".
func (m *Member) Assignor() string { return m.assignor }

// Subscription returns the subscription.
func (m *Member) Subscription() Subscription { return m.subscription }

// Committed returns a partition's committed offset, if the member is certain of it.
func (m *Member) Committed(partition int32) (offset int64, ok bool) {
	offset, ok = m.committed[partition]
	return offset, ok
}

// Instance returns the group instance id, or "".
func (m *Member) Instance() string { return m.cfg.InstanceID }

// IsStatic reports whether the member has an instance id.
func (m *Member) IsStatic() bool { return m.cfg.InstanceID != "" }

// SharesInstance reports whether another process has the same instance id.
func (m *Member) SharesInstance() bool { return m.cfg.SharesInstanceID }

// UseDefaultAssignor leaves the choice of the assignor under KIP-848 to the coordinator.
func (m *Member) UseDefaultAssignor() { m.assignor = "" }
