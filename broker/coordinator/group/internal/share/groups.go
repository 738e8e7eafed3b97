package share

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Groups holds a shard's share groups (KIP-932).
type Groups struct {
	shard.Table[*group]
	shard *shard.Shard

	// lastStateEpoch is the epoch of the last change of any group's state, or nil. It is durable and outlives
	// the groups, so a group that is deleted and created again never reuses a state epoch.
	lastStateEpoch *epochValue

	// fencingEpoch is the highest state epoch that has fenced a request of this shard. It exceeds
	// lastStateEpoch only if this log has lost records.
	fencingEpoch int32
	// changes has the state change in progress of each group id that has one.
	changes map[string]*stateChange
	expiry  component.Sweep // of expireUnused
}

// New returns the protocol's part of s.
func New(s *shard.Shard) *Groups {
	return &Groups{Table: shard.NewTable[*group](s), shard: s, changes: map[string]*stateChange{}}
}

func (gs *Groups) AddToHash(h shard.Hash) shard.Hash {
	if gs.lastStateEpoch != nil {
		h = h.AddInt(int64(gs.lastStateEpoch.number))
	}
	for _, g := range gs.Sorted {
		for _, r := range g.records() {
			h = h.AddString(string(r.Key)).AddString(string(r.Value))
		}
	}
	return h
}

// StartGroup starts the members' sessions once the shard has loaded its log, and queues a refresh of the group. The
// refresh starts a new group epoch if a change of members was committed without one. It also resumes the
// initializations and deletions of state that were in progress.
func (gs *Groups) StartGroup(id string, at shard.EventTime, out *shard.Output) {
	g := gs.ByID[id]
	if g == nil {
		return
	}
	for _, member := range slices.Sorted(maps.Keys(g.members)) {
		g.extendSession(member, at)
	}
	g.queue(g.refreshTopics, at, out)
}

func (*Groups) Start(shard.EventTime, *shard.Output) {}

// TopicsChanged implements shard.TopicWatcher. A created, grown or deleted topic may affect even a group without members.
func (gs *Groups) TopicsChanged(id string, at shard.EventTime, out *shard.Output) {
	switch g := gs.ByID[id]; {
	case g == nil:
	case g.HasMembers():
		g.queue(g.refreshTopics, at, out)
	default: // it needs no new epoch
		g.queue(g.syncState, at, out)
	}
}

// queue runs an operation on the whole group as a follow-up, and charges the budget for it.
func (g *group) queue(op shard.Operation, at shard.EventTime, out *shard.Output) {
	const itemsPerGroup = 10
	at.Budget.Spend(itemsPerGroup + (1+len(g.members))*len(g.topics))
	out.FollowUp(op)
}

// find returns the share group with an id, or nil if the id is free. It fails if another type of
// group or committed offsets have the id.
func (gs *Groups) find(id string) (*group, error) {
	g := gs.ByID[id]
	if g == nil && (gs.shard.Lookup(id) != nil || gs.shard.Offsets.Has(id)) {
		return nil, fmt.Errorf("%w: %q is not a share group", wire.ErrGroupNotFound, id)
	}
	return g, nil
}

func groupNotFound(id string) error {
	return fmt.Errorf("%w: share group %q", wire.ErrGroupNotFound, id)
}

func (g *group) Summary() shard.Summary {
	state := shard.StateEmpty
	if g.HasMembers() {
		state = "Stable"
	}
	return shard.Summary{
		TypeName:     shard.TypeShare,
		State:        state,
		ProtocolType: shard.TypeShare,
		Members:      len(g.members),
		Epoch:        g.groupEpoch(),
		Rebalances:   g.Rebalances,
	}
}

func (g *group) HasMembers() bool { return len(g.members) > 0 }

func (g *group) UsesConsumerProtocol() bool { return false }

func (g *group) Subscribes(topic string) bool {
	for _, m := range g.members { //pawl:unordered any match suffices
		if _, ok := slices.BinarySearch(m.topicNames, topic); ok {
			return true
		}
	}
	return false
}

func (g *group) Assigned(func(string, int32, shard.Identity)) {}

// ValidateCommit rejects every commit, since a share group has no committed offsets.
func (g *group) ValidateCommit(*kmsg.OffsetCommitRequest, shard.EventTime) error {
	return fmt.Errorf("%w: %q is a share group", wire.ErrGroupNotFound, g.ID)
}

func (g *group) ValidateTxnCommit(req *kmsg.OffsetCommitRequest, at shard.EventTime) error {
	return g.ValidateCommit(req, at)
}

func (g *group) ValidateFetch(*string, int32) error { return nil }

func (gs *Groups) Shrink(out *shard.Output) {
	gs.Table.Shrink(out)
	if len(gs.ByID) > 0 && !gs.expiry.Running() {
		out.FollowUp(gs.expireUnused)
	}
}

// expireUnused deletes the share groups that have had neither members nor topics since the previous expiry check. A
// group with state of an existing topic never expires: without its position it would skip or repeat records.
func (gs *Groups) expireUnused(at shard.EventTime, out *shard.Output) {
	gs.shard.Sweep(&gs.expiry, shard.Operation(gs.expireUnused), at, out, func(id string) bool {
		g := gs.ByID[id]
		if g == nil {
			return true
		}
		wasUnused := g.unused
		g.unused = !g.HasMembers() && len(g.topics) == 0 && gs.changes[id] == nil
		if wasUnused && g.unused {
			g.Tombstone(out)
			g.Log(out, slog.LevelInfo, "share group without members or topics expired")
		}
		return true
	})
}
