package group

import (
	"bytes"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// classicVersion of the record is the last that Kafka writes.
const classicVersion = 3

func encodeClassicKey(group string) []byte {
	k := kmsg.NewGroupMetadataKey()
	k.Version, k.Group = classicKey, group
	return k.AppendTo(nil)
}

// record is the group as it is now.
func (g *classic) record() Record {
	v := kmsg.NewGroupMetadataValue()
	v.Version, v.ProtocolType, v.Generation, v.CurrentStateTimestamp = classicVersion, g.protocolType, g.generation, int64(g.since)
	if g.leader != nil {
		v.Protocol, v.Leader = &g.protocol, &g.leader.id
	}
	if g.unled {
		v.Leader = new(string)
	}
	v.Members = make([]kmsg.GroupMetadataValueMember, len(g.members))
	for i, m := range g.members {
		v.Members[i] = kmsg.GroupMetadataValueMember{
			MemberID: m.id, InstanceID: m.instance, ClientID: m.client, ClientHost: m.host,
			RebalanceTimeoutMillis: int32(m.rebalance.Milliseconds()), SessionTimeoutMillis: int32(m.session.Milliseconds()),
			Subscription: m.metadata(g.protocol), Assignment: m.assignment,
		}
	}
	return Record{encodeClassicKey(g.id), v.AppendTo(nil)}
}

// bytesInBatch is at most how large a batch becomes with the record in it.
func (r Record) bytesInBatch() int { return len(r.Key) + len(r.Value) + 100 }

// dropClassic forgets a classic group, if there is one. Nobody waits for its members any more.
func (s *Shard) dropClassic(id string) {
	if g := s.classic[id]; g != nil {
		for _, m := range g.byID { //pawl:unordered each by itself
			m.gone = true
		}
	}
	delete(s.classic, id)
}

func (k classicOf) replay(s *Shard, value []byte) error {
	g := s.classic[k.group]
	if value == nil {
		s.dropClassic(k.group)
		return nil
	}
	if g == nil || !g.live {
		var err error
		if g, err = decodeClassic(k.group, value); err != nil {
			return err
		}
		s.classic[k.group] = g
	} else {
		if assert.Slow && (g.state == classicStable || g.state == classicEmpty) {
			g.agrees(value)
		}
		if len(g.instances) > 0 || len(g.ids) > 0 {
			h, err := decodeClassic(k.group, value)
			if err != nil {
				return err
			}
			g.ids, g.value = h.ids, h.value
		}
	}
	g.hasRecord, g.recorded = true, hashBytes(value)
	return nil
}

// recordInstance makes the record say which member id an instance has that has joined
// anew, and nothing else: what is live is not stable. A new coordinator would take the
// member for somebody else otherwise, and fence it, after which a client gives up.
func (g *classic) recordInstance(m *classicMember, out *Out) {
	if m.instance == nil {
		return
	}
	old, ok := g.ids[*m.instance]
	if !ok || old == m.id {
		return
	}
	v := kmsg.NewGroupMetadataValue()
	err := v.ReadFrom(g.value)
	assert.That(err == nil, "group: a record that was replayed is malformed")
	for i := range v.Members {
		if r := &v.Members[i]; r.MemberID == old {
			r.MemberID, r.ClientID, r.ClientHost = m.id, m.client, m.host
		}
	}
	if v.Leader != nil && *v.Leader == old {
		v.Leader = &m.id
	}
	g.append(Record{encodeClassicKey(g.id), v.AppendTo(nil)}, out)
}

// foundClassic makes a group of another kind a classic one: stable, or empty, as v says.
// Its members have a session from now on.
func (s *Shard) foundClassic(id string, v *kmsg.GroupMetadataValue, at Moment, out *Out) error {
	v.Version = classicVersion
	g, err := decodeClassic(id, v.AppendTo(nil))
	if err != nil {
		return err
	}
	g.live = true
	s.classic[id] = g
	for _, m := range g.members {
		s.touch(m, at)
	}
	g.append(g.record(), out)
	return nil
}

func (g *classic) append(r Record, out *Out) {
	g.decided = true
	out.Records = append(out.Records, r)
}

// decodeClassic is the group that a record is of.
func decodeClassic(id string, value []byte) (*classic, error) {
	v := kmsg.NewGroupMetadataValue()
	if err := v.ReadFrom(value); err != nil {
		return nil, fmt.Errorf("%w: classic group: %w", errMalformed, err)
	}
	if v.Version < 0 || v.Version > 4 {
		return nil, fmt.Errorf("%w: classic group of version %d", errUnknownKey, v.Version)
	}
	g := newClassic(id)
	g.generation, g.protocolType, g.since = v.Generation, v.ProtocolType, record.Timestamp(v.CurrentStateTimestamp)
	if len(v.Members) == 0 {
		return g, nil
	}
	if v.Protocol == nil {
		return nil, fmt.Errorf("%w: classic group of %d members without a protocol", errMalformed, len(v.Members))
	}
	g.state, g.protocol = classicStable, *v.Protocol
	if !fitsString(g.protocolType, g.protocol) {
		return nil, fmt.Errorf("%w: classic group: %w", errMalformed, wire.ErrInvalidName)
	}
	for i := range v.Members {
		m := loadedMember(g, &v.Members[i])
		if !fitsString(m.id, m.client, m.host) || m.instance != nil && !fitsString(*m.instance) {
			return nil, fmt.Errorf("%w: classic group: %w", errMalformed, wire.ErrInvalidName)
		}
		if g.byID[m.id] != nil || m.instance != nil && g.instances[*m.instance] != nil {
			return nil, fmt.Errorf("%w: classic group has a duplicate member", errMalformed)
		}
		g.add(m)
		if m.instance != nil {
			if g.ids == nil {
				g.ids, g.value = map[string]string{}, bytes.Clone(value)
			}
			g.ids[*m.instance] = m.id
		}
	}
	if v.Leader != nil && g.byID[*v.Leader] != nil {
		g.leader = g.byID[*v.Leader]
	}
	g.unled = v.Leader != nil && *v.Leader == ""
	g.learnTopics()
	return g, nil
}

func loadedMember(g *classic, v *kmsg.GroupMetadataValueMember) *classicMember {
	m := newClassicMember(g, v.MemberID)
	m.instance, m.client, m.host = v.InstanceID, v.ClientID, v.ClientHost
	m.session = time.Duration(v.SessionTimeoutMillis) * time.Millisecond
	m.rebalance = time.Duration(v.RebalanceTimeoutMillis) * time.Millisecond
	if v.RebalanceTimeoutMillis == -1 { // of version 0
		m.rebalance = m.session
	}
	m.protocols = []kmsg.JoinGroupRequestProtocol{{Name: g.protocol, Metadata: bytes.Clone(v.Subscription)}}
	m.assignment = bytes.Clone(v.Assignment)
	return m
}

// agrees fails unless the group is what a new coordinator would make of its record.
func (g *classic) agrees(value []byte) {
	h, err := decodeClassic(g.id, value)
	assert.That(err == nil, "group: a classic group's own record is malformed")
	assert.That(g.state == h.state && g.generation == h.generation && g.protocolType == h.protocolType && g.protocol == h.protocol,
		"group: a classic group is not what its record says")
	assert.That(len(g.members) == len(h.members), "group: members differ from the record")
	for i, m := range g.members {
		n := h.members[i]
		assert.That(m.id == n.id && (m == g.leader) == (n == h.leader) && bytes.Equal(m.assignment, n.assignment) &&
			bytes.Equal(m.metadata(g.protocol), n.metadata(g.protocol)) && m.session == n.session && m.rebalance == n.rebalance &&
			(m.instance == nil) == (n.instance == nil) && (m.instance == nil || *m.instance == *n.instance),
			"group: a member is not what the record says")
	}
}

func hashBytes(b []byte) uint64 {
	h := fnv(14695981039346656037)
	for _, c := range b {
		h = (h ^ fnv(c)) * 1099511628211
	}
	return uint64(h)
}

// fitsString reports whether the strings fit a record.
func fitsString(strings ...string) bool {
	for _, s := range strings {
		if len(s) > math.MaxInt16 {
			return false
		}
	}
	return true
}
