package classic

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Groups holds a shard's classic groups by id.
type Groups struct {
	shard.Table[*Group]
	shard *shard.Shard
}

// New returns the protocol's part of s.
func New(s *shard.Shard) *Groups {
	return &Groups{Table: shard.NewTable[*Group](s), shard: s}
}

// StartGroup starts serving a group after its log has been replayed. It starts the members' sessions, and a
// rebalance where the recorded generation cannot continue.
func (gs *Groups) StartGroup(id string, at shard.EventTime, out *shard.Output) {
	g := gs.ByID[id]
	if g == nil {
		return
	}
	g.serving = true
	at.Budget.Spend(len(g.members))
	for _, m := range g.members {
		m.renewSession(at)
	}
	if g.state == stateEmpty {
		g.restoreEmptySince(at) // the retention of its offsets runs from then
	}
	if g.downgraded {
		g.prepareRebalance(rebalanceCause{reason: "group downgraded from the consumer protocol"}, at, out)
	} else if len(g.members) > gs.shard.Config.MaxSize {
		g.prepareRebalance(rebalanceCause{reason: "group exceeds group.max.size"}, at, out)
	}
	g.leaderActsAsFollower = g.leader != nil && g.leader.InstanceID != nil
	g.checkForNewPartitions(at, out)
}

// Start starts the periodic timer that deletes groups without members and offsets.
func (gs *Groups) Start(at shard.EventTime, _ *shard.Output) { gs.shard.ExpireEmptyGroups(gs, at) }

func (gs *Groups) AddToHash(h shard.Hash) shard.Hash {
	for id, g := range gs.Sorted {
		if g.hasRecord {
			h = h.AddString(id).AddInt(int64(g.recordHash))
		}
	}
	return h
}

func (g *Group) Summary() shard.Summary {
	return shard.Summary{
		TypeName: shard.TypeClassic, State: g.state.String(), ProtocolType: g.protocolType,
		Members: len(g.members), Epoch: g.generation, Rebalances: g.Rebalances,
	}
}

// HasMembers reports whether the group has members or pending members, or is rebalancing.
func (g *Group) HasMembers() bool { return g.state != stateEmpty || g.numPending() > 0 }

func (g *Group) UsesConsumerProtocol() bool { return g.protocolType == ConsumerProtocolType }

func (g *Group) Subscribes(topic string) bool {
	if g.protocolType != ConsumerProtocolType || !g.HasMembers() {
		return false
	}
	if g.state != stateStable || g.subscribedTopics == nil {
		return true
	}
	_, ok := g.subscribedTopics[topic]
	return ok
}

func (g *Group) Assigned(visit func(string, int32, shard.Identity)) {
	for _, m := range g.members {
		var assignment kmsg.ConsumerMemberAssignment
		if !g.UsesConsumerProtocol() || assignment.ReadFrom(m.Assignment) != nil {
			continue
		}
		for _, t := range assignment.Topics {
			for _, index := range t.Partitions {
				visit(t.Topic, index, shard.Identity{Member: m.ID, Client: m.ClientID, Host: m.ClientHost})
			}
		}
	}
}

// ValidateCommit renews the member's session if the commit is valid. An empty group accepts
// commits without a generation.
func (g *Group) ValidateCommit(req *kmsg.OffsetCommitRequest, at shard.EventTime) error {
	if req.Generation < 0 && g.state == stateEmpty {
		return nil
	}
	m, err := g.validateGeneration(req.MemberID, req.InstanceID, req.Generation)
	switch {
	case err != nil:
		return err
	case g.state == stateCompleting:
		return wire.ErrRebalanceInProgress // the member may have lost the partitions
	}
	m.renewSession(at)
	return nil
}

// ValidateTxnCommit differs from ValidateCommit in that it accepts a commit during a
// rebalance, and does not renew the session.
func (g *Group) ValidateTxnCommit(req *kmsg.OffsetCommitRequest, _ shard.EventTime) error {
	if req.Generation < 0 && g.state == stateEmpty {
		return nil
	}
	_, err := g.validateGeneration(req.MemberID, req.InstanceID, req.Generation)
	return err
}

func (g *Group) ValidateFetch(*string, int32) error { return nil }

func (g *Group) Tombstone(out *shard.Output) {
	g.Write(format.ClassicGroup, "", nil, out)
}

// Server is implemented by the groups that can have members of the classic protocol.
// To the requests of that protocol, any other group has no members.
type Server interface {
	// Join handles a JoinGroup, and responds now or later.
	Join(req JoinRequest, out *shard.Output)
	// Sync handles a SyncGroup, and responds to handle now or later.
	Sync(handle ResponseHandle, body *kmsg.SyncGroupRequest, at shard.EventTime, out *shard.Output)
	// Heartbeat handles a Heartbeat, and returns the error of the response.
	Heartbeat(body *kmsg.HeartbeatRequest, at shard.EventTime) error
	// Leave handles a LeaveGroup, and returns a result for each member.
	Leave(members []kmsg.LeaveGroupRequestMember, at shard.EventTime, out *shard.Output) []kmsg.LeaveGroupResponseMember
}
