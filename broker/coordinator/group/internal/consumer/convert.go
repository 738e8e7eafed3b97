package consumer

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/classic"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
)

// streamsProtocol is the assignor of Kafka Streams, all of whose assignments have user data.
const streamsProtocol = "stream"

var errCustomAssignor = errors.New("its assignor sends user data, which the consumer protocol cannot carry")

// migrationAllows reports whether group.consumer.migration.policy allows "upgrade" or
// "downgrade".
func (gs *Groups) migrationAllows(direction string) bool {
	policy := strings.ToLower(gs.shard.Config.ConsumerMigration)
	return policy == direction || policy == "bidirectional"
}

// upgrade converts a classic group when a member of the consumer protocol joins it. It appends
// the records and returns the new group, but does not change the shard.
func (gs *Groups) upgrade(old *classic.Group, out *shard.Output) (*group, error) {
	reject := func(reason string) error {
		return fmt.Errorf("%w: %q is a classic group: %s", wire.ErrGroupNotFound, old.ID, reason)
	}
	summary := old.Summary()
	switch {
	case !gs.migrationAllows("upgrade"):
		return nil, reject("online upgrades are disabled")
	case summary.ProtocolType != classic.ConsumerProtocolType:
		return nil, reject("its protocol type is not consumer")
	case summary.Members > gs.shard.Config.ConsumerMaxSize:
		return nil, reject("it has more members than group.consumer.max.size")
	}

	// The records are the classic group's tombstone, the group and target epochs, which both start at the
	// generation, and three for each member. write also applies each value to g. After an error it does nothing.
	g := newGroup(gs, old.ID)
	g.Rebalances = slices.Clone(old.Rebalances)
	records := []shard.Record{shard.NewRecord(format.ClassicGroup, old.ID, "", nil)}
	var writeErr error
	write := func(kind uint16, memberID string, value []byte) {
		if writeErr != nil {
			return
		}
		key := format.Key{Kind: kind, Group: g.ID, Name: memberID}
		records = append(records, shard.Record{Key: key.Encode(), Value: value})
		writeErr = g.applyValue(key, value)
	}
	// The hash of the subscribed topics is 0 here. The heartbeat that caused the upgrade computes it.
	write(format.ConsumerEpoch, "", groupEpochValue{epoch: summary.Epoch}.encode())
	write(format.ConsumerTargetEpoch, "", format.EncodeEpochValue(summary.Epoch))

	members, err := g.upgradeMembers(old.Members())
	if err != nil {
		return nil, reject(err.Error())
	}
	for _, m := range members {
		write(format.ConsumerMember, m.id, m.encodeMetadata())
		write(format.ConsumerTarget, m.id, partset.EncodeTarget(m.Assigned.ToTarget())) // the target is what it has now
		write(format.ConsumerProgress, m.id, m.encodeCurrentAssignment())
	}
	if writeErr != nil {
		return nil, reject(writeErr.Error())
	}
	out.Records = append(out.Records, records...)
	return g, nil
}

// upgradeMembers converts classic members. Each keeps the partitions that the leader assigned to it. It also keeps
// those that it owned when it last joined, unless they have another owner: a cooperative consumer may not have revoked
// them yet.
func (g *group) upgradeMembers(classics []classic.MemberInfo) ([]*member, error) {
	members := make([]*member, len(classics))
	owners := map[partset.Partition]*member{}
	var claimed []partset.Partition
	claim := func(m *member, name string, indexes []int32) {
		topic, ok := g.Shard.Image.Topic(name)
		if !ok {
			return
		}
		for _, index := range indexes {
			if p := (partset.Partition{Topic: topic.ID, Index: index}); index >= 0 && index < topic.Partitions && owners[p] == nil {
				owners[p], claimed = m, append(claimed, p)
			}
		}
	}
	reported := make([][]kmsg.ConsumerMemberMetadataOwnedPartition, len(classics))
	for i, c := range classics {
		sub, err := readSubscription(c.Protocols)
		assignment := kmsg.NewConsumerMemberAssignment()
		if err == nil && len(c.Assignment) > 0 {
			err = assignment.ReadFrom(c.Assignment)
		}
		if err != nil {
			return nil, err
		}
		// The sticky assignors of librdkafka and sarama use theirs only as a hint.
		assignor := c.Protocols[0].Name
		needsUserData := len(assignment.UserData) > 0 && assignor != "sticky" && assignor != "cooperative-sticky"
		if needsUserData || assignor == streamsProtocol {
			return nil, errCustomAssignor
		}
		members[i], reported[i] = upgradedMember(c, sub, g.epoch), sub.OwnedPartitions
		for _, t := range assignment.Topics {
			claim(members[i], t.Topic, t.Partitions)
		}
	}
	for i, m := range members {
		for _, t := range reported[i] {
			claim(m, t.Topic, t.Partitions)
		}
	}
	slices.SortFunc(claimed, func(a, b partset.Partition) int { //pawl:total-order each partition is claimed once
		return cmp.Or(partset.CompareTopics(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	})
	for _, p := range claimed {
		owners[p].Assigned = owners[p].Assigned.Add(p.Topic, p.Index, g.epoch)
	}
	return members, nil
}

// upgradedMember converts a classic member, without its partitions.
func upgradedMember(c classic.MemberInfo, sub kmsg.ConsumerMemberMetadata, epoch int32) *member {
	return &member{
		id:                     c.ID,
		instance:               c.InstanceID,
		rack:                   sub.Rack,
		clientID:               c.ClientID,
		clientHost:             c.ClientHost,
		topicNames:             format.SortedUnique(sub.Topics),
		rebalanceTimeoutMillis: int32(c.RebalanceTimeout.Milliseconds()),
		progress:               progress{Epoch: epoch, PreviousEpoch: epoch},
		classic:                &classicMetadata{sessionTimeoutMillis: int32(c.SessionTimeout.Milliseconds()), protocols: c.Protocols},
	}
}

// completeUpgrade makes the members with a deferred request to the classic group rejoin, and
// starts the sessions of all members in the consumer group.
func (g *group) completeUpgrade(old *classic.Group, at shard.EventTime, out *shard.Output) {
	old.RejectDeferred(out)
	for _, m := range g.members {
		g.renewDeadlines(m, at)
	}
	g.Log(out, slog.LevelInfo, "upgrading classic group to the consumer protocol",
		slog.Int("members", len(g.members)), slog.Int("generation", int(old.Summary().Epoch)))
}

// scheduleDowngrade schedules a downgradeCheck for the next instant, by when the current
// operation's records have been replayed.
func (g *group) scheduleDowngrade(at shard.EventTime) {
	g.Shard.Timers.Add(at.Now+1, downgradeCheck{g.groups, g.ID})
}

// downgradeCheck is the timer that converts a consumer group to a classic group if all its
// members use the classic protocol.
type downgradeCheck struct {
	groups *Groups
	group  string
}

func (check downgradeCheck) Fire(at shard.EventTime, out *shard.Output) {
	gs := check.groups
	g := gs.ByID[check.group]
	if g == nil || !g.HasMembers() || !gs.migrationAllows("downgrade") {
		return
	}
	// All members must be classic, and no more than a classic group may have.
	if g.numClassicMembers < len(g.members) || len(g.members) > gs.shard.Config.MaxSize {
		return
	}
	if len(out.Records) > 0 {
		g.scheduleDowngrade(at) // the records not yet replayed may change the group
		return
	}
	g.Tombstone(out)
	if !gs.classics.Downgrade(&g.Base, g.classicRecordValue(), at, out) {
		out.Records = out.Records[:0]
		g.Log(out, slog.LevelError, "cannot downgrade consumer group to the classic protocol")
		return
	}
	clear(g.sessions.ByMember) // an expiry later in this Wake would write records after the tombstones
}

// classicRecordValue returns the record of the classic group that g becomes. Its generation is
// the highest member epoch, so that it stays valid for the members at that epoch. A member's
// assignment includes the partitions that it has yet to revoke, because the group may be
// upgraded again before it has revoked them.
func (g *group) classicRecordValue() *kmsg.GroupMetadataValue {
	v := kmsg.NewGroupMetadataValue()
	protocol := g.commonProtocol()
	// The empty leader id marks the generation as downgraded, so a coordinator that loads it rebalances.
	v.Leader = new(string)
	v.ProtocolType = classic.ConsumerProtocolType
	v.Protocol = &protocol
	for _, m := range g.members {
		v.Generation = max(v.Generation, m.Epoch)
		var metadata []byte
		for _, p := range m.classic.protocols {
			if p.Name == protocol {
				metadata = p.Metadata
			}
		}
		v.Members = append(v.Members, kmsg.GroupMetadataValueMember{
			MemberID: m.id, InstanceID: m.instance, ClientID: m.clientID, ClientHost: m.clientHost,
			RebalanceTimeoutMillis: m.rebalanceTimeoutMillis, SessionTimeoutMillis: m.classic.sessionTimeoutMillis,
			Subscription: metadata, Assignment: g.groups.classicAssignment(m, m.Assigned.Union(m.Revoking)),
		})
	}
	return &v
}

// commonProtocol returns the first classic member's most preferred protocol among those that
// all classic members support. One exists, because a join is rejected otherwise.
func (g *group) commonProtocol() string {
	for _, m := range g.members {
		if m.classic == nil {
			continue
		}
		for _, p := range m.classic.protocols {
			if g.supportsClassic([]kmsg.JoinGroupRequestProtocol{p}, "") {
				return p.Name
			}
		}
		break
	}
	return ""
}
