package group

import (
	"fmt"
	"maps"
	"slices"
)

// replay applies a record to the state of its own key only, so that the result depends on
// nothing but the last record of each key. A group or member exists while any of its keys
// has a value.
func (k consumerOf) replay(s *Shard, value []byte) error {
	g := s.consumer[k.group]
	switch {
	case k.kind == topicsKey:
		return nil // the hash says whether topics have changed
	case value == nil && g == nil:
		return nil
	case value == nil:
		g.bury(k)
		if !g.hasEpoch && !g.hasTarget && len(g.members)+len(g.targets)+len(g.matches) == 0 {
			delete(s.consumer, k.group)
		}
		return nil
	}
	if g == nil {
		g = newConsumer(k.group)
		g.loading = !s.loaded
	}
	if err := g.learn(k, value); err != nil {
		return err
	}
	g.exists = true
	s.consumer[k.group] = g
	return nil
}

// bury applies a tombstone: the state becomes what it would be had the key never been written.
func (g *consumer) bury(k consumerOf) {
	switch k.kind {
	case groupKey:
		g.epoch, g.hash, g.epochAt, g.hasEpoch = 0, 0, 0, false
	case targetEpochKey:
		g.target, g.hasTarget = 0, false
	case targetMemberKey:
		delete(g.targets, k.name)
	case regexKey:
		delete(g.matches, k.name)
	case memberKey, currentKey:
		if old := g.byID[k.name]; old != nil {
			g.put(old, old.without(k.kind))
		}
	}
}

// without returns the member without its memberKey or currentKey record, or nil if it does
// not have the other one.
func (m *member) without(kind uint16) *member {
	switch {
	case kind == currentKey && m.hasMetadata:
		rest := *m
		rest.hasCurrent = false
		rest.epoch, rest.previous, rest.state, rest.assigned, rest.revoking = 0, 0, memberStable, nil, nil
		return &rest
	case kind == memberKey && m.hasCurrent:
		return &member{
			id: m.id, rebalance: -1, hasCurrent: true,
			epoch: m.epoch, previous: m.previous, state: m.state, assigned: m.assigned, revoking: m.revoking,
		}
	}
	return nil
}

func (g *consumer) learn(k consumerOf, value []byte) (err error) {
	switch k.kind {
	case groupKey:
		var v groupValue
		if v, err = decodeGroupValue(value); err == nil {
			g.epoch, g.hash, g.hasEpoch = v.epoch, v.hash, true
		}
	case targetEpochKey:
		var epoch int32
		if epoch, err = decodeEpochValue(value); err == nil {
			g.target, g.hasTarget = epoch, true
		}
	case targetMemberKey:
		a, err := decodeTarget(value)
		if err != nil {
			return err
		}
		g.targets[k.name] = a
	case regexKey:
		x, err := decodeMatched(value)
		if err != nil {
			return err
		}
		g.matches[k.name] = x
	case memberKey, currentKey:
		return g.learnMember(k, value)
	}
	return err
}

func (g *consumer) learnMember(k consumerOf, value []byte) (err error) {
	old := g.byID[k.name]
	m := &member{id: k.name, rebalance: -1}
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
	case m.state < memberStable || m.state > memberUnreleased:
		return fmt.Errorf("%w: member state %d", errUnknownKey, m.state)
	case g.loading: // compaction may have removed the record that released a partition
	case !g.mayHave(m.assigned, m.id) || !g.mayHave(m.revoking, m.id):
		return fmt.Errorf("%w: group %s assigns a partition to two members", errMalformed, g.id)
	}
	g.put(old, m)
	return nil
}

// forgetConsumer appends tombstones of all that is recorded of a group.
func (s *Shard) forgetConsumer(group string, out *Out) {
	g := s.consumer[group]
	if g == nil {
		return
	}
	for _, m := range g.members {
		out.Records = append(out.Records, consumerOf{currentKey, group, m.id}.tombstone())
	}
	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		out.Records = append(out.Records, consumerOf{targetMemberKey, group, id}.tombstone())
	}
	for _, m := range g.members {
		out.Records = append(out.Records, consumerOf{memberKey, group, m.id}.tombstone())
	}
	for _, regex := range slices.Sorted(maps.Keys(g.matches)) {
		out.Records = append(out.Records, consumerOf{regexKey, group, regex}.tombstone())
	}
	out.Records = append(out.Records, consumerOf{kind: targetEpochKey, group: group}.tombstone(), consumerOf{kind: groupKey, group: group}.tombstone())
}

// sumConsumer is a hash of all that is recorded of groups of KIP-848.
func (s *Shard) sumConsumer() uint64 {
	h := fnv(14695981039346656037)
	for _, id := range slices.Sorted(maps.Keys(s.consumer)) {
		if g := s.consumer[id]; g.exists {
			h = g.sum(h.str(id))
		}
	}
	return uint64(h)
}

func (g *consumer) sum(h fnv) fnv {
	h = h.num(int64(g.epoch)).num(g.hash).num(int64(g.target)).num(int64(len(g.members)))
	for _, m := range g.members {
		h = h.str(m.id).str(string(m.encode())).str(string(m.encodeCurrent()))
	}
	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		h = h.str(id).str(string(encodeTarget(g.targets[id])))
	}
	for _, regex := range slices.Sorted(maps.Keys(g.matches)) {
		h = h.str(regex).str(string(g.matches[regex].encode()))
	}
	return h
}
