package group

import (
	"math"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// kind is the view of a group that the offset APIs and offset expiry need.
type kind interface {
	// exists reports whether the group exists, if only because it has offsets.
	exists() bool
	// validateCommit checks the member of an OffsetCommit of the given version.
	validateCommit(version int16, member string, instance *string, generation int32, at Moment) error
	// validateFetch checks the member of an OffsetFetch. Naming a member is optional.
	validateFetch(member *string, epoch int32, at Moment) error
	// hasMembers reports whether the group has members, including those still joining.
	hasMembers() bool
	// subscribes reports whether a member may subscribe to a topic. It is true for every topic
	// while the subscriptions are unknown.
	subscribes(topic string) bool
	// usesConsumerProtocol reports whether the members are consumers, whose subscriptions the
	// coordinator can read. Kafka Connect's workers, for example, are not.
	usesConsumerProtocol() bool
	// simple reports whether the group is only an id under which clients commit offsets.
	simple() bool
}

// kindOf returns the view of a group, which need not exist.
func (s *Shard) kindOf(group string) kind {
	if s.cleanup.kinds != nil {
		if k := s.cleanup.kinds(group); k != nil {
			return k
		}
	}
	if g, ok := s.consumer[group]; ok {
		return consumerKind{s, group, g}
	}
	if g, ok := s.classic[group]; ok {
		return classicKind{s, group, g}
	}
	return simpleKind{known: s.hasOffsets(group)}
}

// subscribes reports whether a member of a group subscribes to a topic.
func (s *Shard) subscribes(group, topic string) bool { return s.kindOf(group).subscribes(topic) }

type classicKind struct {
	s  *Shard
	id string
	g  *classic
}

func (k classicKind) exists() bool                             { return true }
func (k classicKind) simple() bool                             { return false }
func (k classicKind) hasMembers() bool                         { return k.g.hasMembers() }
func (k classicKind) subscribes(topic string) bool             { return k.g.subscribes(topic) }
func (k classicKind) usesConsumerProtocol() bool               { return k.g.usesConsumerProtocol() }
func (classicKind) validateFetch(*string, int32, Moment) error { return nil }

func (k classicKind) validateCommit(_ int16, member string, instance *string, generation int32, at Moment) error {
	return k.s.mayCommitClassic(k.id, member, instance, generation, at)
}

type consumerKind struct {
	s  *Shard
	id string
	g  *consumer
}

func (k consumerKind) exists() bool                 { return true }
func (k consumerKind) simple() bool                 { return false }
func (k consumerKind) usesConsumerProtocol() bool   { return true }
func (k consumerKind) hasMembers() bool             { return k.g.hasMembers() }
func (k consumerKind) subscribes(topic string) bool { return k.g.subscribes(topic) }

func (k consumerKind) validateCommit(version int16, member string, _ *string, generation int32, at Moment) error {
	if version < 9 && k.g.isConsumerMember(member) {
		return wire.ErrOldCommit
	}
	return k.s.mayCommitConsumer(k.id, member, generation, at)
}

func (k consumerKind) validateFetch(member *string, epoch int32, at Moment) error {
	switch {
	case member == nil && epoch < 0:
		return nil // an administrator
	case member == nil || !k.hasMembers():
		return wire.ErrUnknownMember
	}
	return k.s.mayCommitConsumer(k.id, *member, epoch, at)
}

// simpleKind is a group id that has at most offsets.
type simpleKind struct{ known bool }

func (k simpleKind) exists() bool                             { return k.known }
func (simpleKind) simple() bool                               { return true }
func (simpleKind) hasMembers() bool                           { return false }
func (simpleKind) subscribes(string) bool                     { return false }
func (simpleKind) usesConsumerProtocol() bool                 { return false }
func (simpleKind) validateFetch(*string, int32, Moment) error { return nil }

// validateCommit accepts only commits without a generation. From version 9 a member is told
// that its group is gone; earlier versions make it rejoin.
func (k simpleKind) validateCommit(version int16, _ string, _ *string, generation int32, _ Moment) error {
	switch {
	case generation < 0:
		return nil
	case k.known:
		return wire.ErrUnknownMember
	case version >= 9:
		return wire.ErrGroupNotFound
	}
	return wire.ErrIllegalGeneration
}

// validPartition reports whether t, which may be nil, has a partition of that index.
func validPartition(t *metadata.Topic, index int32) bool {
	return t != nil && index >= 0 && index < t.Partitions
}

// fitsKey reports whether a group id fits in a record key.
func fitsKey(group string) bool { return len(group) <= math.MaxInt16 }
