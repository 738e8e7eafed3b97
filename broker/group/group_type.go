package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Group types, as ListGroups reports them.
const (
	typeClassic  = "classic"
	typeConsumer = "consumer"
)

// States that groups of all types share.
const (
	stateEmpty = "Empty"
	stateDead  = "Dead" // reported for a group that does not exist
)

// groupType holds the groups of one type in a Shard, which is one partition of __consumer_offsets. The code that all
// types share reaches them only through this interface and anyGroup. DESIGN.md says how to add a type.
type groupType interface {
	// lookup returns the group with the given id, or nil.
	lookup(id string) anyGroup
	// appendIDs appends the ids of all groups, in any order.
	appendIDs(ids []string) []string
	// onLoaded is called once, after the log has been replayed. It starts the members'
	// sessions and the type's periodic timers.
	onLoaded(s *Shard, at Moment, out *Out)
	// imageChanged is called after delta has changed s.image from oldImage.
	imageChanged(s *Shard, oldImage metadata.Image, delta metadata.Delta, at Moment, out *Out)
	// addToHash adds the durable state of all groups to h.
	addToHash(h fnvHash) fnvHash
	// shrink releases the memory that deleted groups used.
	shrink()
}

// anyGroup is a group of any type.
type anyGroup interface {
	// summary describes the group for ListGroups and telemetry.
	summary() groupSummary
	// hasMembers reports whether the group has members, including those still joining.
	hasMembers() bool
	// usesConsumerProtocol reports whether the members are consumers, whose subscriptions
	// the coordinator can read. Kafka Connect's workers, for example, are not.
	usesConsumerProtocol() bool
	// subscribes reports whether a member may subscribe to a topic. It is true for every
	// topic while the subscriptions are unknown.
	subscribes(topic string) bool
	// validateCommit checks the member that an OffsetCommit names, if any.
	validateCommit(req *kmsg.OffsetCommitRequest, at Moment) error
	// validateTxnCommit checks the member that a TxnOffsetCommit names.
	validateTxnCommit(req *kmsg.OffsetCommitRequest, at Moment) error
	// validateFetch checks the member that an OffsetFetch names, if any.
	validateFetch(memberID *string, epoch int32) error
	// tombstone appends a tombstone for every key of the group, except those of its offsets.
	tombstone(out *Out)
}

// classicAPI is implemented by the groups that can have members of the classic protocol.
// To the requests of that protocol, any other group has no members.
type classicAPI interface {
	// sync handles a SyncGroup, and responds to handle now or later.
	sync(handle responseHandle, body *kmsg.SyncGroupRequest, at Moment, out *Out)
	// heartbeat handles a Heartbeat, and returns the error of the response.
	heartbeat(body *kmsg.HeartbeatRequest, at Moment) error
	// leave handles a LeaveGroup, and returns a result for each member.
	leave(members []kmsg.LeaveGroupRequestMember, at Moment, out *Out) []kmsg.LeaveGroupResponseMember
}

// groupSummary holds the attributes that groups of all types have.
type groupSummary struct {
	typeName, state, protocolType string

	members    int
	epoch      int32            // or the generation
	rebalances []wire.Rebalance // shared with the group
}

// lookup returns the group with the given id, or nil if no type has one. While a group is
// being converted and two types have it, the later of s.types wins.
func (s *Shard) lookup(id string) anyGroup {
	for _, t := range slices.Backward(s.types) {
		if g := t.lookup(id); g != nil {
			return g
		}
	}
	return nil
}

// lookupOrSimple is like lookup, but returns a simpleGroup instead of nil. A simple group has no members, only the
// offsets of clients that assign their own partitions.
func (s *Shard) lookupOrSimple(id string) anyGroup {
	if g := s.lookup(id); g != nil {
		return g
	}
	return simpleGroup{exists: s.hasOffsets(id)}
}

// groupIDs returns the sorted ids of all groups, including simple groups.
func (s *Shard) groupIDs() []string {
	var ids []string
	for _, t := range s.types {
		ids = t.appendIDs(ids)
	}
	ids = appendKeys(ids, s.offsets)
	slices.Sort(ids)
	return slices.Compact(ids)
}

// appendKeys appends the keys of m, in any order.
func appendKeys[V any](keys []string, m map[string]V) []string {
	keys = slices.Grow(keys, len(m))
	for key := range m { //pawl:unordered the caller sorts them
		keys = append(keys, key)
	}
	return keys
}
