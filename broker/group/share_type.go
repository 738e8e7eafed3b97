package group

// This file implements groupType for a shard's share groups, and anyGroup for one of them. Through these interfaces a
// shard, the coordinator of one partition of __consumer_offsets, treats all types of group alike.
//
// A group's state here means its share partitions, which the share coordinator stores. The shard asks that
// coordinator to initialize or delete them. A state epoch numbers these changes, so that a stale request is fenced.

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// typeShare is both the type and the protocol type of a share group.
const typeShare = "share"

// shareGroups holds a shard's share groups (KIP-932).
type shareGroups struct {
	byID map[string]*shareGroup
	// lastStateEpoch is the epoch of the last change of any group's state, or nil. It is durable and outlives
	// the groups, so a group that is deleted and created again never reuses a state epoch.
	lastStateEpoch *shareEpoch

	// fencingEpoch is the highest state epoch that has fenced a request of this shard. It exceeds
	// lastStateEpoch only if this log has lost records.
	fencingEpoch int32
	// changes has the state change in progress of each group id that has one.
	changes map[string]*stateChange
}

func newShareGroups() shareGroups {
	return shareGroups{byID: map[string]*shareGroup{}, changes: map[string]*stateChange{}}
}

func (t *shareGroups) lookup(id string) anyGroup {
	if g := t.byID[id]; g != nil {
		return g
	}
	return nil
}

func (t *shareGroups) appendIDs(ids []string) []string { return appendKeys(ids, t.byID) }

func (t *shareGroups) shrink() { t.byID = copyToFit(t.byID) }

func (t *shareGroups) addToHash(h fnvHash) fnvHash {
	if t.lastStateEpoch != nil {
		h = h.addInt(int64(t.lastStateEpoch.number))
	}
	for _, id := range slices.Sorted(maps.Keys(t.byID)) {
		for _, r := range t.byID[id].records() {
			h = h.addString(string(r.Key)).addString(string(r.Value))
		}
	}
	return h
}

// onLoaded starts the members' sessions once the shard has loaded its log, and queues a refresh of each group. The
// refresh starts a new group epoch if a change of members was committed without one. It also resumes the
// initializations and deletions of state that were in progress.
func (t *shareGroups) onLoaded(_ *Shard, at Moment, out *Out) {
	for _, id := range slices.Sorted(maps.Keys(t.byID)) {
		g := t.byID[id]
		for _, member := range slices.Sorted(maps.Keys(g.members)) {
			g.extendSession(member, at)
		}
		out.followUps = append(out.followUps, g.refreshTopics)
	}
}

// imageChanged refreshes the groups that a created, grown or deleted topic affects, even those without members.
func (t *shareGroups) imageChanged(_ *Shard, oldImage metadata.Image, delta metadata.Delta, _ Moment, out *Out) {
	if len(t.byID) == 0 || len(delta.Partitions)+len(delta.Deleted)+len(delta.Renamed) == 0 {
		return
	}
	var changed []metadata.TopicID
	for _, p := range delta.Partitions {
		if _, existed := oldImage.Partition(p.Topic, p.Index); !existed {
			changed = append(changed, p.Topic)
		}
	}
	for _, t := range slices.Concat(delta.Deleted, delta.Renamed) {
		changed = append(changed, t.ID)
	}
	changed = slices.Compact(changed)
	var affected []string
	for id, g := range t.byID { //pawl:unordered sorted below
		g.stale = true
		isSubscribed := func(t *metadata.Topic) bool { return g.subscribes(t.Name) }
		hasState := func(id metadata.TopicID) bool { return g.topics[id].name != "" }
		if slices.ContainsFunc(delta.Created, isSubscribed) || slices.ContainsFunc(delta.Renamed, isSubscribed) || slices.ContainsFunc(changed, hasState) {
			affected = append(affected, id)
		}
	}
	slices.Sort(affected)
	for _, id := range affected {
		out.followUps = append(out.followUps, t.byID[id].refreshTopics)
	}
}

// findShareGroup returns the share group with an id, or nil if the id is free. It fails if another type of
// group or committed offsets have the id.
func (s *Shard) findShareGroup(id string) (*shareGroup, error) {
	g := s.share.byID[id]
	if g == nil && (s.lookup(id) != nil || s.hasOffsets(id)) {
		return nil, fmt.Errorf("%w: %q is not a share group", wire.ErrGroupNotFound, id)
	}
	return g, nil
}

func shareGroupNotFound(id string) error {
	return fmt.Errorf("%w: share group %q", wire.ErrGroupNotFound, id)
}

func (g *shareGroup) summary() groupSummary {
	state := stateEmpty
	if g.hasMembers() {
		state = "Stable"
	}
	return groupSummary{
		typeName:     typeShare,
		state:        state,
		protocolType: typeShare,
		members:      len(g.members),
		epoch:        g.groupEpoch(),
		rebalances:   g.rebalances,
	}
}

func (g *shareGroup) hasMembers() bool { return len(g.members) > 0 }

func (g *shareGroup) usesConsumerProtocol() bool { return false }

func (g *shareGroup) subscribes(topic string) bool {
	for _, m := range g.members { //pawl:unordered any match suffices
		if _, ok := slices.BinarySearch(m.topicNames, topic); ok {
			return true
		}
	}
	return false
}

// validateCommit rejects every commit, since a share group has no committed offsets.
func (g *shareGroup) validateCommit(*kmsg.OffsetCommitRequest, Moment) error {
	return fmt.Errorf("%w: %q is a share group", wire.ErrGroupNotFound, g.id)
}

func (g *shareGroup) validateTxnCommit(req *kmsg.OffsetCommitRequest, at Moment) error {
	return g.validateCommit(req, at)
}

func (g *shareGroup) validateFetch(*string, int32) error { return nil }
