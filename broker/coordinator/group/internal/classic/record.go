package classic

import (
	"bytes"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// valueVersion is the latest version of GroupMetadataValue that Kafka writes.
const valueVersion = 3

// encodeRecord encodes the group's current state.
func (g *Group) encodeRecord() shard.Record {
	v := kmsg.NewGroupMetadataValue()
	v.Version = valueVersion
	v.ProtocolType = g.protocolType
	v.Generation = g.generation
	v.CurrentStateTimestamp = int64(g.stateTimestamp)
	if g.leader != nil {
		v.Protocol, v.Leader = &g.protocol, &g.leader.ID
	}
	if g.downgraded {
		v.Leader = new(string)
	}
	v.Members = make([]kmsg.GroupMetadataValueMember, len(g.members))
	for i, m := range g.members {
		v.Members[i] = kmsg.GroupMetadataValueMember{
			MemberID: m.ID, InstanceID: m.InstanceID, ClientID: m.ClientID, ClientHost: m.ClientHost,
			RebalanceTimeoutMillis: int32(m.RebalanceTimeout.Milliseconds()), SessionTimeoutMillis: int32(m.SessionTimeout.Milliseconds()),
			Subscription: m.protocolMetadata(g.protocol), Assignment: m.Assignment,
		}
	}
	return shard.NewRecord(format.ClassicGroup, g.ID, "", v.AppendTo(nil))
}

// remove removes a classic group from the shard, if it exists, and disables its members'
// timers.
func (gs *Groups) remove(id string) {
	if g := gs.ByID[id]; g != nil {
		for _, m := range g.membersByID { //pawl:unordered each entry is updated independently
			m.removed = true
		}
	}
	gs.Remove(id)
}

func (*Groups) OwnsKind(kind uint16) bool { return kind == format.ClassicGroup }

// Replay applies a group's record or tombstone. While loading, the record replaces the group. Once this
// coordinator serves the group, its state may be ahead of the record, so replay updates only what
// the group remembers about its last record.
func (gs *Groups) Replay(r shard.Record, _ record.Timestamp) error {
	var k kmsg.GroupMetadataKey
	if err := k.ReadFrom(r.Key); err != nil {
		return fmt.Errorf("%w: %w", format.ErrMalformed, err)
	}
	value := r.Value
	g := gs.ByID[k.Group]
	if value == nil {
		gs.remove(k.Group)
		return nil
	}
	if g == nil || !g.serving {
		var err error
		g, err = decodeGroup(gs, k.Group, value)
		if err != nil {
			return err
		}
		gs.Put(k.Group, g)
	} else {
		if assert.Slow && (g.state == stateStable || g.state == stateEmpty) {
			g.checkMatchesRecord(value)
		}
		// Keep the static members' recorded ids up to date, for persistStaticMemberID.
		if len(g.staticMembers) > 0 || len(g.recordedMemberIDs) > 0 {
			decoded, err := decodeGroup(gs, k.Group, value)
			if err != nil {
				return err
			}
			g.recordedMemberIDs, g.recordValue = decoded.recordedMemberIDs, decoded.recordValue
		}
	}
	g.hasRecord = true
	g.recordHash = shard.HashBytes(value)
	return nil
}

// persistStaticMemberID stores the new member id and the timeouts of a static member during a rebalance. Otherwise a
// new coordinator would load the old id and fence the member, which is fatal to the client.
//
// The current generation cannot be recorded before it is stable, so the function appends a copy of the last
// record in which only this member is changed. It does nothing if that record lacks the member, or already
// has its id.
func (g *Group) persistStaticMemberID(m *member, out *shard.Output) {
	if m.InstanceID == nil {
		return
	}
	oldID, ok := g.recordedMemberIDs[*m.InstanceID]
	if !ok || oldID == m.ID {
		return
	}
	v := kmsg.NewGroupMetadataValue()
	err := v.ReadFrom(g.recordValue)
	assert.That(err == nil, "group: a record that was replayed is malformed")
	for i := range v.Members {
		if r := &v.Members[i]; r.MemberID == oldID {
			r.MemberID, r.ClientID, r.ClientHost = m.ID, m.ClientID, m.ClientHost
			r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = int32(m.SessionTimeout.Milliseconds()), int32(m.RebalanceTimeout.Milliseconds())
		}
	}
	if v.Leader != nil && *v.Leader == oldID {
		v.Leader = &m.ID
	}
	g.appendRecord(shard.NewRecord(format.ClassicGroup, g.ID, "", v.AppendTo(nil)), out)
}

func (g *Group) appendRecord(r shard.Record, out *shard.Output) {
	g.recordWritten = true
	out.Records = append(out.Records, r)
}

// decodeGroup builds a group from the value of its record.
func decodeGroup(gs *Groups, id string, value []byte) (*Group, error) {
	v := kmsg.NewGroupMetadataValue()
	if err := v.ReadFrom(value); err != nil {
		return nil, fmt.Errorf("%w: classic group: %w", format.ErrMalformed, err)
	}
	// Version 4 is never written, but can be read: it is version 3 in the flexible encoding.
	if v.Version < 0 || v.Version > 4 {
		return nil, fmt.Errorf("%w: classic group of version %d", format.ErrUnknownRecord, v.Version)
	}
	g := newGroup(gs, id)
	g.generation = v.Generation
	g.protocolType = v.ProtocolType
	g.stateTimestamp = record.Timestamp(v.CurrentStateTimestamp)
	if len(v.Members) == 0 {
		return g, nil
	}
	if v.Protocol == nil {
		return nil, fmt.Errorf("%w: classic group of %d members without a protocol", format.ErrMalformed, len(v.Members))
	}

	g.state = stateStable
	g.protocol = *v.Protocol
	if !format.FitsStringField(g.protocolType, g.protocol) {
		return nil, fmt.Errorf("%w: classic group: %w", format.ErrMalformed, wire.ErrInvalidName)
	}
	for i := range v.Members {
		m := decodeMember(g, &v.Members[i])
		isStatic := m.InstanceID != nil
		if !format.FitsStringField(m.ID, m.ClientID, m.ClientHost) || (isStatic && !format.FitsStringField(*m.InstanceID)) {
			return nil, fmt.Errorf("%w: classic group: %w", format.ErrMalformed, wire.ErrInvalidName)
		}
		if g.membersByID[m.ID] != nil || (isStatic && g.staticMembers[*m.InstanceID] != nil) {
			return nil, fmt.Errorf("%w: classic group has a duplicate member", format.ErrMalformed)
		}
		g.add(m)
		if isStatic {
			if g.recordedMemberIDs == nil {
				g.recordedMemberIDs = map[string]string{}
				g.recordValue = bytes.Clone(value)
			}
			g.recordedMemberIDs[*m.InstanceID] = m.ID
		}
	}
	if v.Leader != nil && g.membersByID[*v.Leader] != nil {
		g.leader = g.membersByID[*v.Leader]
	}
	g.downgraded = v.Leader != nil && *v.Leader == ""
	g.updateSubscribedTopics()
	return g, nil
}

func decodeMember(g *Group, v *kmsg.GroupMetadataValueMember) *member {
	m := newMember(g, v.MemberID)
	m.InstanceID, m.ClientID, m.ClientHost = v.InstanceID, v.ClientID, v.ClientHost
	m.SessionTimeout = time.Duration(v.SessionTimeoutMillis) * time.Millisecond
	m.RebalanceTimeout = time.Duration(v.RebalanceTimeoutMillis) * time.Millisecond
	if v.RebalanceTimeoutMillis == -1 { // a record of version 0
		m.RebalanceTimeout = m.SessionTimeout
	}
	m.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: g.protocol, Metadata: bytes.Clone(v.Subscription)}}
	m.Assignment = bytes.Clone(v.Assignment)
	return m
}

// checkMatchesRecord asserts that a new coordinator would load the same group from value.
func (g *Group) checkMatchesRecord(value []byte) {
	decoded, err := decodeGroup(g.groups, g.ID, value)
	assert.That(err == nil, "group: a classic group's own record is malformed")
	sameGeneration := g.state == decoded.state && g.generation == decoded.generation
	sameProtocol := g.protocolType == decoded.protocolType && g.protocol == decoded.protocol
	assert.That(sameGeneration && sameProtocol, "group: a classic group is not what its record says")
	assert.That(len(g.members) == len(decoded.members), "group: members differ from the record")
	for i, m := range g.members {
		recorded := decoded.members[i]
		sameIdentity := m.ID == recorded.ID && format.EqualOptional(m.InstanceID, recorded.InstanceID)
		sameRole := (m == g.leader) == (recorded == decoded.leader)
		sameData := bytes.Equal(m.Assignment, recorded.Assignment) &&
			bytes.Equal(m.protocolMetadata(g.protocol), recorded.protocolMetadata(g.protocol))
		sameTimeouts := m.SessionTimeout == recorded.SessionTimeout && m.RebalanceTimeout == recorded.RebalanceTimeout
		assert.That(sameIdentity && sameRole && sameData && sameTimeouts, "group: a member is not what the record says")
	}
}
