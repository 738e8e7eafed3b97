package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

// classicGroups holds a shard's classic groups by id. This file implements groupType for it and anyGroup
// for a classic group, the interfaces through which code for all group types reaches them.
type classicGroups map[string]*classicGroup

func (t *classicGroups) lookup(id string) anyGroup {
	if g := (*t)[id]; g != nil {
		return g
	}
	return nil
}

func (t *classicGroups) appendIDs(ids []string) []string { return appendKeys(ids, *t) }

func (t *classicGroups) shrink() { *t = copyToFit(*t) }

// onLoaded starts serving the groups after their log has been replayed. It starts the members' sessions, and a
// rebalance where the recorded generation cannot continue. It also starts the periodic timer that deletes groups
// without members and offsets.
func (t *classicGroups) onLoaded(s *Shard, at Moment, out *Out) {
	for _, id := range slices.Sorted(maps.Keys(*t)) {
		g := (*t)[id]
		g.serving = true
		for _, m := range g.members {
			m.renewSession(at)
		}
		if g.state == classicEmpty {
			g.restoreEmptySince(at) // the retention of its offsets runs from then
		}
		// A generation that was converted from a consumer group has never had a leader.
		if g.downgraded {
			g.prepareRebalance(rebalanceCause{reason: "group downgraded from the consumer protocol"}, at, out)
		} else if len(g.members) > s.cfg.MaxSize {
			g.prepareRebalance(rebalanceCause{reason: "group exceeds group.max.size"}, at, out)
		}
		// A static leader may have restarted without learning that it leads, so the coordinator watches
		// for new partitions on its behalf.
		g.leaderActsAsFollower = g.leader != nil && g.leader.instanceID != nil
		g.checkForNewPartitions(at, out)
	}
	s.timers.Add(at.Now.Add(s.emptyCheckInterval()), emptyClassicCheck{})
}

// addToHash adds the groups' durable state to the hash h.
func (t *classicGroups) addToHash(h fnvHash) fnvHash {
	for _, id := range slices.Sorted(maps.Keys(*t)) {
		if g := (*t)[id]; g.hasRecord {
			h = h.addString(id).addInt(int64(g.recordHash))
		}
	}
	return h
}

func (g *classicGroup) summary() groupSummary {
	return groupSummary{
		typeName: typeClassic, state: g.state.String(), protocolType: g.protocolType,
		members: len(g.members), epoch: g.generation, rebalances: g.rebalances,
	}
}

// hasMembers reports whether the group has members or pending members, or is rebalancing.
func (g *classicGroup) hasMembers() bool { return g.state != classicEmpty || g.numPending() > 0 }

// usesConsumerProtocol reports whether the group's protocol type is "consumer", as opposed to, say, "connect". It
// does not refer to the rebalance protocol of KIP-848.
func (g *classicGroup) usesConsumerProtocol() bool { return g.protocolType == consumerProtocolType }

// subscribes reports whether a member may subscribe to a topic. It is true for every topic
// while the subscriptions are unknown, as during a rebalance.
func (g *classicGroup) subscribes(topic string) bool {
	if g.protocolType != consumerProtocolType || !g.hasMembers() {
		return false
	}
	if g.state != classicStable || g.subscribedTopics == nil {
		return true
	}
	_, ok := g.subscribedTopics[topic]
	return ok
}

// validateCommit renews the member's session if the commit is valid. An empty group accepts
// commits without a generation.
func (g *classicGroup) validateCommit(req *kmsg.OffsetCommitRequest, at Moment) error {
	if req.Generation < 0 && g.state == classicEmpty {
		return nil
	}
	m, err := g.validateGeneration(req.MemberID, req.InstanceID, req.Generation)
	switch {
	case err != nil:
		return err
	case g.state == classicCompleting:
		return wire.ErrRebalanceInProgress // the member may have lost the partitions
	}
	m.renewSession(at)
	return nil
}

// validateTxnCommit differs from validateCommit in that it accepts a commit during a
// rebalance, and does not renew the session.
func (g *classicGroup) validateTxnCommit(req *kmsg.OffsetCommitRequest, _ Moment) error {
	if req.Generation < 0 && g.state == classicEmpty {
		return nil
	}
	_, err := g.validateGeneration(req.MemberID, req.InstanceID, req.Generation)
	return err
}

func (g *classicGroup) validateFetch(*string, int32) error { return nil }

func (g *classicGroup) tombstone(out *Out) {
	out.Records = append(out.Records, Record{Key: encodeClassicKey(g.id)})
}
