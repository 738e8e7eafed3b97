package member

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// heartbeatConsumer sends a ConsumerGroupHeartbeat (KIP-848) and applies the response. It first
// completes a revocation that is due. Optional fields are sent only if m.full is set: on
// joining, after an error, and after a change.
func (m *Member) heartbeatConsumer() {
	if len(m.revoking) > 0 && m.k.Now() >= m.revokeAt {
		m.drop(m.revoking)
		m.revoking = nil
		m.full = true
	}
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = m.cfg.Group, m.identity.ID, m.generation, m.instance()
	req.RebalanceTimeoutMillis = -1 // unchanged
	if m.full {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames = int32(m.cfg.Rebalance/time.Millisecond), m.subscription.names
		if len(m.cfg.Choices) > 0 {
			req.SubscribedTopicRegex = &m.subscription.regex
		}
		req.Topics = m.cfg.Catalogue.HeartbeatTopics(m.owned)
		if m.assignor != "" && !m.wellBehaved && m.rng.IntN(10) == 0 {
			m.assignor = anyAssignor(m.rng)
		}
		if req.RackID = m.rack; m.assignor != "" {
			req.ServerAssignor = kmsg.StringPtr(m.assignor)
		}
	}
	asked, sentPattern := m.k.Now(), m.subscription.match
	// m.unanswered is when the first heartbeat since the last successful response was sent.
	if m.unanswered == clock.Never {
		m.unanswered = asked
	}
	m.ask(m.fast, req, func(resp kmsg.Response, err error) {
		if err != nil {
			m.full = true
			m.retry()
			return
		}
		r := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
		if r.ErrorCode != 0 {
			m.full = true
		}
		if !m.expects(r.ErrorCode, req.MemberEpoch) {
			m.fast.Violate(fmt.Sprintf("ConsumerGroupHeartbeat: %s to a member of epoch %d and instance %q", kafka.CodeName(r.ErrorCode), req.MemberEpoch, m.cfg.Instance))
		}
		if m.handleError(r.ErrorCode) {
			return
		}
		if told := time.Duration(r.HeartbeatIntervalMillis) * time.Millisecond; m.cfg.Heartbeat != 0 && told != m.cfg.Heartbeat {
			m.fast.Violate(fmt.Sprintf("ConsumerGroupHeartbeat: an interval of %v in a group that is configured with %v", told, m.cfg.Heartbeat))
		}
		m.full = m.subscription.match != sentPattern // the pattern changed while the request was in flight
		m.state, m.generation = memberStable, r.MemberEpoch
		if r.Assignment != nil {
			m.assigned(r.Assignment)
		}
		// With nothing to revoke, the coordinator cannot have started the rebalance timeout before this
		// request.
		if len(m.revoking) == 0 {
			m.rebalanceFrom = asked
		}
		m.unanswered = clock.Never
		// The response confirms only the partitions that the member need not revoke.
		m.reportAssignment(asked, slices.DeleteFunc(slices.Clone(m.owned), func(p int32) bool { return slices.Contains(m.revoking, p) }))
		m.scheduleHeartbeat()
	})
}

// expects reports whether a correct coordinator may return code to a heartbeat with the given member epoch.
// Epoch 0 joins the group, and creates it if necessary. It must not be called for a leave heartbeat.
func (m *Member) expects(code int16, epoch int32) bool {
	switch code {
	case kafka.CodeGroupNotFound:
		return false
	case kafka.CodeUnknownMember, kafka.CodeFencedMemberEpoch:
		return epoch > 0
	case kafka.CodeFencedInstance, kafka.CodeUnreleasedInstance:
		return m.cfg.Instance != ""
	}
	return true
}

// assigned applies an assignment. New partitions are owned at once. Those that the assignment lacks go to
// m.revoking and stay owned until m.revokeAt, which is delayed half of the time.
func (m *Member) assigned(a *kmsg.ConsumerGroupHeartbeatResponseAssignment) {
	var mine []int32
	for _, t := range a.Topics {
		// An assigned topic must be in the subscription. The check is skipped for a deleted topic, and while
		// the coordinator has not been sent the current subscription (m.full).
		if name := m.cfg.Catalogue.TopicName(t.TopicID); name != "" && !m.full && !m.subscription.To(name) {
			m.fast.Violate(fmt.Sprintf("ConsumerGroupHeartbeat assigns %s to a member that subscribes to %v", name, m.subscription))
		}
		for _, p := range t.Partitions {
			mine = append(mine, m.cfg.Catalogue.Number(t.TopicID, p))
		}
	}
	slices.Sort(mine)
	var lost []int32
	for _, p := range m.owned {
		if !slices.Contains(mine, p) {
			lost = append(lost, p)
		}
	}
	if len(lost) > 0 && len(m.revoking) == 0 {
		m.revokeAt = m.k.Now()
		if m.rng.IntN(2) == 0 {
			m.count("member is slow to give up")
			m.revokeAt = m.revokeAt.Add(kernel.Between(m.rng, 0, min(m.cfg.Rebalance, m.cfg.Session)/2))
		}
	}
	// A new revocation starts the rebalance timeout. The coordinator may have demanded it first in a
	// response that was lost, so the timeout counts from the first unanswered heartbeat.
	if !slices.Equal(m.revoking, lost) {
		m.rebalanceFrom = m.unanswered
	}
	m.revoking = lost
	for _, p := range mine {
		if !slices.Contains(m.owned, p) {
			m.owned = append(slices.Clone(m.owned), p)
		}
	}
	slices.Sort(m.owned)
}

// The member epochs that mean leaving. Only static members can leave temporarily.
const (
	leavesForGood   = -1
	leavesForAWhile = -2
)

// leaveConsumer sends a leave heartbeat.
func (m *Member) leaveConsumer(epoch int32) {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = m.cfg.Group, m.identity.ID, epoch, m.instance()
	req.RebalanceTimeoutMillis = -1
	m.fast.AskCoordinator(m.cfg.Group, req, func(kmsg.Response, error) {})
}
