package consumer

import (
	"log/slog"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/classic"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/offsets"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Groups holds a shard's consumer groups (KIP-848) by id.
type Groups struct {
	shard.Table[*group]
	shard    *shard.Shard
	classics *classic.Groups // for conversions
}

// New returns the protocol's part of s.
func New(s *shard.Shard, classics *classic.Groups) *Groups {
	return &Groups{Table: shard.NewTable[*group](s), shard: s, classics: classics}
}

func (gs *Groups) AddToHash(h shard.Hash) shard.Hash {
	groups := shard.InitialHash
	for id, g := range gs.Sorted {
		if g.exists {
			groups = g.addToHash(groups.AddString(id))
		}
	}
	return h.AddInt(int64(groups))
}

// noteImageChanges marks what the metadata changes since its last call may affect, so that the current request recomputes
// it. It does not look closer, because a needless check is cheap.
func (g *group) noteImageChanges() {
	s := g.Shard
	if g.topicsVersion != s.TopicsVersion {
		g.topicsStale, g.regexesStale = true, true
	}
	if g.aclsVersion != s.ACLsVersion && len(g.resolvedRegexes) > 0 { // the ACLs decide which topics an expression may match
		g.regexesStale = true
	}
	g.topicsVersion, g.aclsVersion = s.TopicsVersion, s.ACLsVersion
}

func (g *group) Summary() shard.Summary {
	return shard.Summary{
		TypeName: shard.TypeConsumer, State: g.state(), ProtocolType: classic.ConsumerProtocolType,
		Members: len(g.members), Epoch: g.epoch, Rebalances: g.Rebalances,
	}
}

func (g *group) HasMembers() bool { return len(g.members) > 0 }

func (g *group) UsesConsumerProtocol() bool { return true }

func (g *group) Subscribes(topic string) bool {
	for _, sub := range g.subscriptions { //pawl:unordered any match suffices
		resolved := g.resolvedRegexes[sub.regex]
		if containsSorted(sub.names, topic) || resolved != nil && containsSorted(resolved.topics, topic) {
			return true
		}
	}
	return false
}

func (g *group) Assigned(visit func(string, int32, shard.Identity)) {
	for p, id := range g.owners { //pawl:unordered the interface promises no order
		if t, ok := g.Shard.Image.LiveTopicByID(p.Topic); ok && g.membersByID[id] != nil {
			visit(t.Name, p.Index, g.membersByID[id].identity())
		}
	}
}

func (g *group) MemberEpoch(id string) (epoch int32, isClassic, ok bool) {
	if m := g.membersByID[id]; m != nil {
		return m.Epoch, m.classic != nil, true
	}
	return 0, false, false
}

func (g *group) MissedTarget(id string) bool { return g.membersByID[id].MissedTarget(g.targetEpoch) }

var _ offsets.OwnerTracker = (*group)(nil)

func (g *group) StaleOwner(id string, claimed int32) offsets.PartitionOwner {
	if m := g.membersByID[id]; m != nil && claimed < m.Epoch {
		return m
	}
	return nil
}

// OwnedSince reports whether m has owned a partition continuously since an epoch. It may
// then commit the partition's offset with that epoch.
//
// Source: KIP-1251.
func (m *member) OwnedSince(epoch int32, topic metadata.TopicID, index int32) bool {
	since, ok := m.Assigned.EpochOf(topic, index)
	if !ok {
		since, ok = m.Revoking.EpochOf(topic, index)
	}
	return ok && since <= epoch
}

// StartGroup runs when a new coordinator has replayed its partition of __consumer_offsets. It repairs a consumer group
// (KIP-848) that the log has left inconsistent, and starts its members' sessions.
func (gs *Groups) StartGroup(id string, at shard.EventTime, out *shard.Output) {
	g := gs.ByID[id]
	if g == nil {
		return
	}
	conflicting := g.reindex()
	at.Budget.Spend(len(g.members) + len(g.owners)/8)
	// A conversion between a classic group and a consumer group may have left records of both. Keep the consumer
	// group if it has members, and otherwise the classic group.
	if old := gs.classics.ByID[id]; old != nil {
		g.Log(out, slog.LevelWarn, "removing duplicate of a group recorded as both classic and consumer")
		if !g.HasMembers() {
			g.Tombstone(out)
			return
		}
		old.Tombstone(out)
	}
	g.tombstoneUnused(out)
	if len(conflicting) > 0 {
		g.Log(out, slog.LevelError, "fencing members that share a partition or instance id", slog.Int("members", len(conflicting)))
		g.fenceMembers(conflicting, at, out)
	}
	for _, m := range g.members {
		g.renewDeadlines(m, at)
	}
	// The retention of an empty group's offsets counts from its last epoch record, which the last
	// member's departure wrote. If that time is unknown, it counts from now.
	if !g.HasMembers() && g.epochTimestamp > 0 {
		gs.shard.Offsets.MarkEmpty(id, shard.EventTime{Wall: g.epochTimestamp})
	}
	// Topics may have changed since the records were written, so the next heartbeat checks them.
	g.topicsStale, g.regexesStale = true, true
	if g.numClassicMembers > 0 {
		g.scheduleDowngrade(at)
	}
}

// Start starts the periodic timer that deletes groups without members and offsets.
func (gs *Groups) Start(at shard.EventTime, _ *shard.Output) { gs.shard.ExpireEmptyGroups(gs, at) }

// reindex ends loading by rebuilding owners and staticMemberIDs from the members. It returns the
// members that still share a partition or an instance id: none, unless the log lost records.
func (g *group) reindex() (conflicting []*member) {
	g.loading = false
	if len(g.members) == 0 {
		g.members = nil // release the array of former members
	}
	g.owners = map[partset.Partition]string{}
	g.staticMemberIDs = map[string]string{}
	conflicts := map[string]bool{}
	for _, m := range g.members {
		m.Assigned.Union(m.Revoking).Each(func(p partset.Partition) bool {
			if other, ok := g.owners[p]; ok {
				conflicts[other], conflicts[m.id] = true, true
			}
			g.owners[p] = m.id
			return true
		})
		if m.instance != nil {
			if other, ok := g.staticMemberIDs[*m.instance]; ok {
				conflicts[other], conflicts[m.id] = true, true
			}
			g.staticMemberIDs[*m.instance] = m.id
		}
	}
	for _, m := range g.members {
		if conflicts[m.id] {
			conflicting = append(conflicting, m)
		}
	}
	return conflicting
}

// tombstoneUnused deletes the target assignments and regular expressions that belong to no
// member. Older releases and partly committed decisions can leave them in the log.
func (g *group) tombstoneUnused(out *shard.Output) {
	for _, id := range slices.Sorted(maps.Keys(g.targetAssignments)) {
		if g.membersByID[id] == nil {
			g.Write(format.ConsumerTarget, id, nil, out)
		}
	}
	for _, regex := range slices.Sorted(maps.Keys(g.resolvedRegexes)) {
		if g.regexCounts[regex] == 0 {
			g.Write(format.ConsumerRegex, regex, nil, out)
		}
	}
}
