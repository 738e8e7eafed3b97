package group

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/group/internal/reconcile"
)

// This file applies the records of consumer groups to the shard. A group has a record for its epoch
// (groupKey), for the epoch of its target assignment (targetEpochKey), and for each resolved regular
// expression (regexKey). A member has three: its metadata (memberKey), its target assignment
// (targetMemberKey), and its epoch and current assignment (currentKey).

// replay applies a record to the state of its own key only, so that the result depends on
// nothing but the last record of each key. A group or member exists while any of its keys
// has a value.
func (k consumerKey) replay(s *Shard, value []byte) error {
	g := s.consumer[k.group]
	switch {
	case k.kind == partitionMetadataKey:
		return nil // written by older Kafka releases; the hash in the groupKey record replaces it
	case value == nil && g == nil:
		return nil
	case value == nil:
		g.applyTombstone(k)
		if !g.hasEpoch && !g.hasTarget && len(g.members)+len(g.targets)+len(g.resolvedRegexes) == 0 {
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
func (g *consumer) applyTombstone(k consumerKey) {
	switch k.kind {
	case groupKey:
		g.epoch, g.topicsHash, g.epochTimestamp, g.hasEpoch = 0, 0, 0, false
	case targetEpochKey:
		g.targetEpoch, g.hasTarget = 0, false
	case targetMemberKey:
		delete(g.targets, k.name)
	case regexKey:
		delete(g.resolvedRegexes, k.name)
	case memberKey, currentKey:
		if old := g.byID[k.name]; old != nil {
			g.replaceMember(old, old.without(k.kind))
		}
	}
}

// without returns a copy of m in which the fields of its memberKey or currentKey record, as kind says, are
// reset. It returns nil if m does not have the other record either, and so ceases to exist.
func (m *member) without(kind uint16) *member {
	switch {
	case kind == currentKey && m.hasMetadata:
		rest := *m
		rest.hasCurrent = false
		rest.epoch, rest.previousEpoch, rest.state, rest.assigned, rest.revoking = 0, 0, reconcile.Stable, nil, nil
		return &rest
	case kind == memberKey && m.hasCurrent:
		return &member{
			id: m.id, rebalanceMillis: -1, hasCurrent: true,
			epoch: m.epoch, previousEpoch: m.previousEpoch, state: m.state, assigned: m.assigned, revoking: m.revoking,
		}
	}
	return nil
}

// applyValue decodes and applies the value of a key. After an error the group is unchanged.
func (g *consumer) applyValue(k consumerKey, value []byte) (err error) {
	switch k.kind {
	case groupKey:
		var v groupValue
		if v, err = decodeGroupValue(value); err == nil {
			g.epoch, g.topicsHash, g.hasEpoch = v.epoch, v.hash, true
		}
	case targetEpochKey:
		var epoch int32
		if epoch, err = decodeEpochValue(value); err == nil {
			g.targetEpoch, g.hasTarget = epoch, true
		}
	case targetMemberKey:
		a, err := decodeTarget(value)
		if err != nil {
			return err
		}
		g.targets[k.name] = a
	case regexKey:
		resolved, err := decodeResolvedRegex(value)
		if err != nil {
			return err
		}
		g.resolvedRegexes[k.name] = resolved
	case memberKey, currentKey:
		return g.applyMemberValue(k, value)
	}
	return err
}

// applyMemberValue applies a memberKey or currentKey record to a copy of the member, which then replaces
// it. Except while loading, it rejects a record that gives the member a partition that another member owns.
func (g *consumer) applyMemberValue(k consumerKey, value []byte) (err error) {
	old := g.byID[k.name]
	// The rebalance timeout is -1, meaning unset, until a memberKey record supplies it.
	m := &member{id: k.name, rebalanceMillis: -1}
	if old != nil {
		*m = *old
	}
	if k.kind == memberKey {
		m.hasMetadata, err = true, m.decode(value)
	} else {
		m.hasCurrent, err = true, m.decodeCurrent(value)
	}
	switch {
	case err != nil:
		return err
	case m.state < reconcile.Stable || m.state > reconcile.Unreleased:
		return fmt.Errorf("%w: member state %d", errUnknownKey, m.state)
	case g.loading: // compaction may have removed the record that released a partition
	case !g.mayOwn(m.assigned, m.id) || !g.mayOwn(m.revoking, m.id):
		return fmt.Errorf("%w: group %s assigns a partition to two members", errMalformed, g.id)
	}
	g.replaceMember(old, m)
	return nil
}

// tombstone appends a tombstone for every key of the group, except those of its offsets.
func (g *consumer) tombstone(out *Out) {
	for _, m := range g.members {
		out.Records = append(out.Records, consumerKey{currentKey, g.id, m.id}.tombstone())
	}
	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		out.Records = append(out.Records, consumerKey{targetMemberKey, g.id, id}.tombstone())
	}
	for _, m := range g.members {
		out.Records = append(out.Records, consumerKey{memberKey, g.id, m.id}.tombstone())
	}
	for _, regex := range slices.Sorted(maps.Keys(g.resolvedRegexes)) {
		out.Records = append(out.Records, consumerKey{regexKey, g.id, regex}.tombstone())
	}
	out.Records = append(out.Records, consumerKey{kind: targetEpochKey, group: g.id}.tombstone(), consumerKey{kind: groupKey, group: g.id}.tombstone())
}

// sum adds the group's durable state to the hash h.
func (g *consumer) sum(h fnv) fnv {
	h = h.num(int64(g.epoch)).num(g.topicsHash).num(int64(g.targetEpoch)).num(int64(len(g.members)))
	for _, m := range g.members {
		h = h.str(m.id).str(string(m.encode())).str(string(m.encodeCurrent()))
	}
	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		h = h.str(id).str(string(encodeTarget(g.targets[id])))
	}
	for _, regex := range slices.Sorted(maps.Keys(g.resolvedRegexes)) {
		h = h.str(regex).str(string(g.resolvedRegexes[regex].encode()))
	}
	return h
}
