package group

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/group/internal/reconcile"
)

// This file applies the records of consumer groups to the shard. A group has a record for its epoch (groupEpochKey),
// for the epoch of its target assignment (targetEpochKey), and for each resolved regular expression (regexKey). A
// member has three: its metadata (memberMetadataKey), its target assignment (targetAssignmentKey), and its epoch and
// current assignment (currentAssignmentKey). In a key, kind is one of these constants, and name is the member id or
// the regular expression.

// replay applies a record to the state of its own key only, so that the result depends on
// nothing but the last record of each key. A group or member exists while any of its keys
// has a value.
func (k consumerKey) replay(s *Shard, value []byte) error {
	g := s.consumer[k.group]
	switch {
	case k.kind == partitionMetadataKey:
		return nil // written by older Kafka releases; the hash in the groupEpochKey record replaces it
	case value == nil && g == nil:
		return nil
	case value == nil:
		g.applyTombstone(k)
		hasRecords := g.hasEpochRecord || g.hasTargetEpochRecord || len(g.members) > 0 || len(g.targetAssignments) > 0 || len(g.resolvedRegexes) > 0
		if !hasRecords {
			delete(s.consumer, k.group)
		}
		return nil
	}
	if g == nil {
		g = newConsumer(s, k.group)
		g.loading = !s.loaded
	}
	if err := g.applyValue(k, value); err != nil {
		return err
	}
	g.exists = true
	s.consumer[k.group] = g
	return nil
}

// applyTombstone resets the state of a key to what it would be had the key never been written.
func (g *consumerGroup) applyTombstone(k consumerKey) {
	switch k.kind {
	case groupEpochKey:
		g.epoch, g.topicsHash, g.epochTimestamp = 0, 0, 0
		g.hasEpochRecord = false
	case targetEpochKey:
		g.targetEpoch = 0
		g.hasTargetEpochRecord = false
	case targetAssignmentKey:
		delete(g.targetAssignments, k.name)
	case regexKey:
		delete(g.resolvedRegexes, k.name)
	case memberMetadataKey, currentAssignmentKey:
		if old := g.membersByID[k.name]; old != nil {
			g.replaceMember(old, old.withoutRecord(k.kind))
		}
	}
}

// withoutRecord returns a copy of m in which the fields of its memberMetadataKey or currentAssignmentKey record,
// as kind says, are reset. It returns nil if m does not have the other record either, and so ceases to exist.
func (m *consumerMember) withoutRecord(kind uint16) *consumerMember {
	switch {
	case kind == currentAssignmentKey && m.hasMetadataRecord:
		rest := *m
		rest.hasAssignmentRecord = false
		rest.setProgress(progress{State: reconcile.Stable})
		return &rest
	case kind == memberMetadataKey && m.hasAssignmentRecord:
		return &consumerMember{
			id: m.id, rebalanceTimeoutMillis: -1, hasAssignmentRecord: true,
			epoch: m.epoch, previousEpoch: m.previousEpoch, state: m.state, assigned: m.assigned, revoking: m.revoking,
		}
	}
	return nil
}

// applyValue decodes and applies the value of a key. After an error the group is unchanged.
func (g *consumerGroup) applyValue(k consumerKey, value []byte) error {
	switch k.kind {
	case groupEpochKey:
		v, err := decodeGroupEpochValue(value)
		if err != nil {
			return err
		}
		g.epoch, g.topicsHash = v.epoch, v.hash
		g.hasEpochRecord = true
	case targetEpochKey:
		epoch, err := decodeEpochValue(value)
		if err != nil {
			return err
		}
		g.targetEpoch = epoch
		g.hasTargetEpochRecord = true
	case targetAssignmentKey:
		a, err := decodeTarget(value)
		if err != nil {
			return err
		}
		g.targetAssignments[k.name] = a
	case regexKey:
		resolved, err := decodeResolvedRegex(value)
		if err != nil {
			return err
		}
		g.resolvedRegexes[k.name] = resolved
	case memberMetadataKey, currentAssignmentKey:
		return g.applyMemberValue(k, value)
	}
	return nil
}

// applyMemberValue applies a memberMetadataKey or currentAssignmentKey record to a copy of the member, which then
// replaces it. Except while loading, it rejects a record that gives the member a partition that another member
// owns.
func (g *consumerGroup) applyMemberValue(k consumerKey, value []byte) (err error) {
	old := g.membersByID[k.name]
	// The rebalance timeout is -1, meaning unset, until a memberMetadataKey record supplies it.
	m := &consumerMember{id: k.name, rebalanceTimeoutMillis: -1}
	if old != nil {
		*m = *old
	}
	if k.kind == memberMetadataKey {
		m.hasMetadataRecord = true
		err = m.decodeMetadata(value)
	} else {
		m.hasAssignmentRecord = true
		err = m.decodeCurrentAssignment(value)
	}
	switch {
	case err != nil:
		return err
	case m.state < reconcile.Stable || m.state > reconcile.Unreleased:
		return fmt.Errorf("%w: member state %d", errUnknownRecord, m.state)
	case g.loading: // compaction may have removed the record that released a partition
	case !g.hasNoOtherOwner(m.assigned, m.id) || !g.hasNoOtherOwner(m.revoking, m.id):
		return fmt.Errorf("%w: group %s assigns a partition to two members", errMalformed, g.id)
	}
	g.replaceMember(old, m)
	return nil
}

// tombstone appends a tombstone for every key of the group, except those of its offsets.
func (g *consumerGroup) tombstone(out *Out) {
	for _, m := range g.members {
		out.Records = append(out.Records, consumerKey{currentAssignmentKey, g.id, m.id}.tombstone())
	}
	for _, id := range slices.Sorted(maps.Keys(g.targetAssignments)) {
		out.Records = append(out.Records, consumerKey{targetAssignmentKey, g.id, id}.tombstone())
	}
	for _, m := range g.members {
		out.Records = append(out.Records, consumerKey{memberMetadataKey, g.id, m.id}.tombstone())
	}
	for _, regex := range slices.Sorted(maps.Keys(g.resolvedRegexes)) {
		out.Records = append(out.Records, consumerKey{regexKey, g.id, regex}.tombstone())
	}
	out.Records = append(out.Records,
		consumerKey{kind: targetEpochKey, group: g.id}.tombstone(),
		consumerKey{kind: groupEpochKey, group: g.id}.tombstone())
}

// addToHash adds the group's durable state to the hash h.
func (g *consumerGroup) addToHash(h fnvHash) fnvHash {
	h = h.addInt(int64(g.epoch)).addInt(g.topicsHash).addInt(int64(g.targetEpoch)).addInt(int64(len(g.members)))
	for _, m := range g.members {
		h = h.addString(m.id).addString(string(m.encodeMetadata())).addString(string(m.encodeCurrentAssignment()))
	}
	for _, id := range slices.Sorted(maps.Keys(g.targetAssignments)) {
		h = h.addString(id).addString(string(encodeTarget(g.targetAssignments[id])))
	}
	for _, regex := range slices.Sorted(maps.Keys(g.resolvedRegexes)) {
		h = h.addString(regex).addString(string(g.resolvedRegexes[regex].encode()))
	}
	return h
}
