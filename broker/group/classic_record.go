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

// This file encodes and replays the record that holds a classic group in __consumer_offsets.
//
// The record is written when a generation becomes stable or empty, so during a rebalance it describes an
// earlier generation. A static member that restarts in that time gets a new member id, which must be stored
// at once. For that purpose a group with static members keeps its last record (recordValue) and the member
// ids in it (recordedIDs); see persistStaticMemberID.

// classicVersion is the latest version of GroupMetadataValue that Kafka writes.
const classicVersion = 3

func encodeClassicKey(group string) []byte {
	k := kmsg.NewGroupMetadataKey()
	k.Version, k.Group = classicKeyVersion, group
	return k.AppendTo(nil)
}

// record encodes the group's current state.
func (g *classic) record() Record {
	v := kmsg.NewGroupMetadataValue()
	v.Version, v.ProtocolType, v.Generation, v.CurrentStateTimestamp = classicVersion, g.protocolType, g.generation, int64(g.stateTimestamp)
	if g.leader != nil {
		v.Protocol, v.Leader = &g.protocol, &g.leader.id
	}
	// An empty leader id marks a generation that was converted from a consumer group and has had no leader.
	if g.downgraded {
		v.Leader = new(string)
	}
	v.Members = make([]kmsg.GroupMetadataValueMember, len(g.members))
	for i, m := range g.members {
		v.Members[i] = kmsg.GroupMetadataValueMember{
			MemberID: m.id, InstanceID: m.instance, ClientID: m.client, ClientHost: m.host,
			RebalanceTimeoutMillis: int32(m.rebalanceTimeout.Milliseconds()), SessionTimeoutMillis: int32(m.sessionTimeout.Milliseconds()),
			Subscription: m.metadata(g.protocol), Assignment: m.assignment,
		}
	}
	return Record{encodeClassicKey(g.id), v.AppendTo(nil)}
}

// bytesInBatch is an upper bound on the size of a batch that holds only r. The 100 bytes cover the headers
// of the batch and of the record.
func (r Record) bytesInBatch() int { return len(r.Key) + len(r.Value) + 100 }

// dropClassic removes a classic group from the shard, if it exists, and disables its members'
// timers.
func (s *Shard) dropClassic(id string) {
	if g := s.classic[id]; g != nil {
		for _, m := range g.byID { //pawl:unordered each entry is updated independently
			m.removed = true
		}
	}
	delete(s.classic, id)
}

// replay applies a group's record or tombstone. While loading, the record replaces the group. Once this
// coordinator serves the group (live), its state may be ahead of the record, so replay updates only what
// the group remembers about its last record.
func (k classicKey) replay(s *Shard, value []byte) error {
	g := s.classic[k.group]
	if value == nil {
		s.dropClassic(k.group)
		return nil
	}
	if g == nil || !g.live {
		var err error
		if g, err = decodeClassic(s, k.group, value); err != nil {
			return err
		}
		s.classic[k.group] = g
	} else {
		if assert.Slow && (g.state == classicStable || g.state == classicEmpty) {
			g.checkMatchesRecord(value)
		}
		// Keep the static members' recorded ids up to date, for persistStaticMemberID.
		if len(g.instances) > 0 || len(g.recordedIDs) > 0 {
			decoded, err := decodeClassic(s, k.group, value)
			if err != nil {
				return err
			}
			g.recordedIDs, g.recordValue = decoded.recordedIDs, decoded.recordValue
		}
	}
	g.hasRecord, g.recordHash = true, hashBytes(value)
	return nil
}

// persistStaticMemberID stores the new member id of a static member during a rebalance. Otherwise a new
// coordinator would load the old id and fence the member, which is fatal to the client.
//
// The current generation cannot be recorded before it is stable, so the function appends a copy of the last
// record in which only this member is changed. It does nothing if that record lacks the member, or already
// has its id.
func (g *classic) persistStaticMemberID(m *classicMember, out *Out) {
	if m.instance == nil {
		return
	}
	old, ok := g.recordedIDs[*m.instance]
	if !ok || old == m.id {
		return
	}
	v := kmsg.NewGroupMetadataValue()
	err := v.ReadFrom(g.recordValue)
	assert.That(err == nil, "group: a record that was replayed is malformed")
	for i := range v.Members {
		if r := &v.Members[i]; r.MemberID == old {
			r.MemberID, r.ClientID, r.ClientHost = m.id, m.client, m.host
		}
	}
	if v.Leader != nil && *v.Leader == old {
		v.Leader = &m.id
	}
	g.appendRecord(Record{encodeClassicKey(g.id), v.AppendTo(nil)}, out)
}

// createClassic creates a stable or empty classic group from v, in place of a group of another
// type. It starts the members' sessions and appends the group's record.
func (s *Shard) createClassic(id string, v *kmsg.GroupMetadataValue, at Moment, out *Out) error {
	v.Version = classicVersion
	g, err := decodeClassic(s, id, v.AppendTo(nil))
	if err != nil {
		return err
	}
	g.live = true
	s.classic[id] = g
	for _, m := range g.members {
		m.renewSession(at)
	}
	g.appendRecord(g.record(), out)
	return nil
}

func (g *classic) appendRecord(r Record, out *Out) {
	g.recordWritten = true
	out.Records = append(out.Records, r)
}

// decodeClassic builds a group from the value of its record.
func decodeClassic(s *Shard, id string, value []byte) (*classic, error) {
	v := kmsg.NewGroupMetadataValue()
	if err := v.ReadFrom(value); err != nil {
		return nil, fmt.Errorf("%w: classic group: %w", errMalformed, err)
	}
	// Version 4 is never written, but can be read: it is version 3 in the flexible encoding.
	if v.Version < 0 || v.Version > 4 {
		return nil, fmt.Errorf("%w: classic group of version %d", errUnknownKey, v.Version)
	}
	g := newClassic(s, id)
	g.generation, g.protocolType, g.stateTimestamp = v.Generation, v.ProtocolType, record.Timestamp(v.CurrentStateTimestamp)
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
		m := decodeClassicMember(g, &v.Members[i])
		if !fitsString(m.id, m.client, m.host) || m.instance != nil && !fitsString(*m.instance) {
			return nil, fmt.Errorf("%w: classic group: %w", errMalformed, wire.ErrInvalidName)
		}
		if g.byID[m.id] != nil || m.instance != nil && g.instances[*m.instance] != nil {
			return nil, fmt.Errorf("%w: classic group has a duplicate member", errMalformed)
		}
		g.add(m)
		if m.instance != nil {
			if g.recordedIDs == nil {
				g.recordedIDs, g.recordValue = map[string]string{}, bytes.Clone(value)
			}
			g.recordedIDs[*m.instance] = m.id
		}
	}
	if v.Leader != nil && g.byID[*v.Leader] != nil {
		g.leader = g.byID[*v.Leader]
	}
	g.downgraded = v.Leader != nil && *v.Leader == ""
	g.updateSubscribedTopics()
	return g, nil
}

func decodeClassicMember(g *classic, v *kmsg.GroupMetadataValueMember) *classicMember {
	m := newClassicMember(g, v.MemberID)
	m.instance, m.client, m.host = v.InstanceID, v.ClientID, v.ClientHost
	m.sessionTimeout = time.Duration(v.SessionTimeoutMillis) * time.Millisecond
	m.rebalanceTimeout = time.Duration(v.RebalanceTimeoutMillis) * time.Millisecond
	if v.RebalanceTimeoutMillis == -1 { // a record of version 0
		m.rebalanceTimeout = m.sessionTimeout
	}
	m.protocols = []kmsg.JoinGroupRequestProtocol{{Name: g.protocol, Metadata: bytes.Clone(v.Subscription)}}
	m.assignment = bytes.Clone(v.Assignment)
	return m
}

// checkMatchesRecord asserts that a new coordinator would load the same group from value.
func (g *classic) checkMatchesRecord(value []byte) {
	decoded, err := decodeClassic(g.shard, g.id, value)
	assert.That(err == nil, "group: a classic group's own record is malformed")
	assert.That(g.state == decoded.state && g.generation == decoded.generation && g.protocolType == decoded.protocolType && g.protocol == decoded.protocol,
		"group: a classic group is not what its record says")
	assert.That(len(g.members) == len(decoded.members), "group: members differ from the record")
	for i, m := range g.members {
		n := decoded.members[i]
		assert.That(m.id == n.id && (m == g.leader) == (n == decoded.leader) && bytes.Equal(m.assignment, n.assignment) &&
			bytes.Equal(m.metadata(g.protocol), n.metadata(g.protocol)) && m.sessionTimeout == n.sessionTimeout && m.rebalanceTimeout == n.rebalanceTimeout &&
			(m.instance == nil) == (n.instance == nil) && (m.instance == nil || *m.instance == *n.instance),
			"group: a member is not what the record says")
	}
}

// hashBytes returns the FNV-1a hash of b.
func hashBytes(b []byte) uint64 {
	h := fnv(14695981039346656037)
	for _, c := range b {
		h = (h ^ fnv(c)) * 1099511628211
	}
	return uint64(h)
}

// fitsString reports whether each string fits the int16 length of a record's string field.
func fitsString(strings ...string) bool {
	for _, s := range strings {
		if len(s) > math.MaxInt16 {
			return false
		}
	}
	return true
}
