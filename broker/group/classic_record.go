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
// ids in it (recordedMemberIDs); see persistStaticMemberID.

// classicValueVersion is the latest version of GroupMetadataValue that Kafka writes.
const classicValueVersion = 3

func encodeClassicKey(group string) []byte {
	k := kmsg.NewGroupMetadataKey()
	k.Version, k.Group = classicKeyVersion, group
	return k.AppendTo(nil)
}

// encodeRecord encodes the group's current state.
func (g *classicGroup) encodeRecord() Record {
	v := kmsg.NewGroupMetadataValue()
	v.Version = classicValueVersion
	v.ProtocolType = g.protocolType
	v.Generation = g.generation
	v.CurrentStateTimestamp = int64(g.stateTimestamp)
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
			MemberID: m.id, InstanceID: m.instanceID, ClientID: m.clientID, ClientHost: m.clientHost,
			RebalanceTimeoutMillis: int32(m.rebalanceTimeout.Milliseconds()), SessionTimeoutMillis: int32(m.sessionTimeout.Milliseconds()),
			Subscription: m.protocolMetadata(g.protocol), Assignment: m.assignment,
		}
	}
	return Record{encodeClassicKey(g.id), v.AppendTo(nil)}
}

// singleRecordBatchOverhead covers the headers of a batch and of one record.
const singleRecordBatchOverhead = 100

// maxSizeAsBatch is an upper bound on the size of a batch that holds only r.
func (r Record) maxSizeAsBatch() int { return len(r.Key) + len(r.Value) + singleRecordBatchOverhead }

// removeClassicGroup removes a classic group from the shard, if it exists, and disables its members'
// timers.
func (s *Shard) removeClassicGroup(id string) {
	if g := s.classic[id]; g != nil {
		for _, m := range g.membersByID { //pawl:unordered each entry is updated independently
			m.removed = true
		}
	}
	delete(s.classic, id)
}

// replay applies a group's record or tombstone. While loading, the record replaces the group. Once this
// coordinator serves the group, its state may be ahead of the record, so replay updates only what
// the group remembers about its last record.
func (k classicKey) replay(s *Shard, value []byte) error {
	g := s.classic[k.group]
	if value == nil {
		s.removeClassicGroup(k.group)
		return nil
	}
	if g == nil || !g.serving {
		var err error
		g, err = decodeClassic(s, k.group, value)
		if err != nil {
			return err
		}
		s.classic[k.group] = g
	} else {
		if assert.Slow && (g.state == classicStable || g.state == classicEmpty) {
			g.checkMatchesRecord(value)
		}
		// Keep the static members' recorded ids up to date, for persistStaticMemberID.
		if len(g.staticMembers) > 0 || len(g.recordedMemberIDs) > 0 {
			decoded, err := decodeClassic(s, k.group, value)
			if err != nil {
				return err
			}
			g.recordedMemberIDs, g.recordValue = decoded.recordedMemberIDs, decoded.recordValue
		}
	}
	g.hasRecord = true
	g.recordHash = hashBytes(value)
	return nil
}

// persistStaticMemberID stores the new member id of a static member during a rebalance. Otherwise a new
// coordinator would load the old id and fence the member, which is fatal to the client.
//
// The current generation cannot be recorded before it is stable, so the function appends a copy of the last
// record in which only this member is changed. It does nothing if that record lacks the member, or already
// has its id.
func (g *classicGroup) persistStaticMemberID(m *classicMember, out *Out) {
	if m.instanceID == nil {
		return
	}
	oldID, ok := g.recordedMemberIDs[*m.instanceID]
	if !ok || oldID == m.id {
		return
	}
	v := kmsg.NewGroupMetadataValue()
	err := v.ReadFrom(g.recordValue)
	assert.That(err == nil, "group: a record that was replayed is malformed")
	for i := range v.Members {
		if r := &v.Members[i]; r.MemberID == oldID {
			r.MemberID, r.ClientID, r.ClientHost = m.id, m.clientID, m.clientHost
		}
	}
	if v.Leader != nil && *v.Leader == oldID {
		v.Leader = &m.id
	}
	g.appendRecord(Record{encodeClassicKey(g.id), v.AppendTo(nil)}, out)
}

// createClassic creates a stable or empty classic group from v, in place of a group of another
// type. It starts the members' sessions and appends the group's record.
func (s *Shard) createClassic(id string, v *kmsg.GroupMetadataValue, at Moment, out *Out) error {
	v.Version = classicValueVersion
	g, err := decodeClassic(s, id, v.AppendTo(nil))
	if err != nil {
		return err
	}
	g.serving = true
	s.classic[id] = g
	for _, m := range g.members {
		m.renewSession(at)
	}
	g.appendRecord(g.encodeRecord(), out)
	return nil
}

func (g *classicGroup) appendRecord(r Record, out *Out) {
	g.recordWritten = true
	out.Records = append(out.Records, r)
}

// decodeClassic builds a group from the value of its record.
func decodeClassic(s *Shard, id string, value []byte) (*classicGroup, error) {
	v := kmsg.NewGroupMetadataValue()
	if err := v.ReadFrom(value); err != nil {
		return nil, fmt.Errorf("%w: classic group: %w", errMalformed, err)
	}
	// Version 4 is never written, but can be read: it is version 3 in the flexible encoding.
	if v.Version < 0 || v.Version > 4 {
		return nil, fmt.Errorf("%w: classic group of version %d", errUnknownRecord, v.Version)
	}
	g := newClassic(s, id)
	g.generation = v.Generation
	g.protocolType = v.ProtocolType
	g.stateTimestamp = record.Timestamp(v.CurrentStateTimestamp)
	if len(v.Members) == 0 {
		return g, nil
	}
	if v.Protocol == nil {
		return nil, fmt.Errorf("%w: classic group of %d members without a protocol", errMalformed, len(v.Members))
	}

	g.state = classicStable
	g.protocol = *v.Protocol
	if !fitsStringField(g.protocolType, g.protocol) {
		return nil, fmt.Errorf("%w: classic group: %w", errMalformed, wire.ErrInvalidName)
	}
	for i := range v.Members {
		m := decodeClassicMember(g, &v.Members[i])
		isStatic := m.instanceID != nil
		if !fitsStringField(m.id, m.clientID, m.clientHost) || (isStatic && !fitsStringField(*m.instanceID)) {
			return nil, fmt.Errorf("%w: classic group: %w", errMalformed, wire.ErrInvalidName)
		}
		if g.membersByID[m.id] != nil || (isStatic && g.staticMembers[*m.instanceID] != nil) {
			return nil, fmt.Errorf("%w: classic group has a duplicate member", errMalformed)
		}
		g.add(m)
		if isStatic {
			if g.recordedMemberIDs == nil {
				g.recordedMemberIDs = map[string]string{}
				g.recordValue = bytes.Clone(value)
			}
			g.recordedMemberIDs[*m.instanceID] = m.id
		}
	}
	if v.Leader != nil && g.membersByID[*v.Leader] != nil {
		g.leader = g.membersByID[*v.Leader]
	}
	g.downgraded = v.Leader != nil && *v.Leader == ""
	g.updateSubscribedTopics()
	return g, nil
}

func decodeClassicMember(g *classicGroup, v *kmsg.GroupMetadataValueMember) *classicMember {
	m := newClassicMember(g, v.MemberID)
	m.instanceID, m.clientID, m.clientHost = v.InstanceID, v.ClientID, v.ClientHost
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
func (g *classicGroup) checkMatchesRecord(value []byte) {
	decoded, err := decodeClassic(g.shard, g.id, value)
	assert.That(err == nil, "group: a classic group's own record is malformed")
	sameGeneration := g.state == decoded.state && g.generation == decoded.generation
	sameProtocol := g.protocolType == decoded.protocolType && g.protocol == decoded.protocol
	assert.That(sameGeneration && sameProtocol, "group: a classic group is not what its record says")
	assert.That(len(g.members) == len(decoded.members), "group: members differ from the record")
	for i, m := range g.members {
		recorded := decoded.members[i]
		sameIdentity := m.id == recorded.id && equalOptional(m.instanceID, recorded.instanceID)
		sameRole := (m == g.leader) == (recorded == decoded.leader)
		sameData := bytes.Equal(m.assignment, recorded.assignment) &&
			bytes.Equal(m.protocolMetadata(g.protocol), recorded.protocolMetadata(g.protocol))
		sameTimeouts := m.sessionTimeout == recorded.sessionTimeout && m.rebalanceTimeout == recorded.rebalanceTimeout
		assert.That(sameIdentity && sameRole && sameData && sameTimeouts, "group: a member is not what the record says")
	}
}

// hashBytes returns the FNV-1a hash of b.
func hashBytes(b []byte) uint64 {
	h := fnvOffsetBasis
	for _, c := range b {
		h = (h ^ fnvHash(c)) * fnvPrime
	}
	return uint64(h)
}

// fitsStringField reports whether each string fits the int16 length of a record's string field.
func fitsStringField(strings ...string) bool {
	for _, s := range strings {
		if len(s) > math.MaxInt16 {
			return false
		}
	}
	return true
}
