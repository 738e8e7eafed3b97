package shard

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

// Group types, as ListGroups reports them.
const (
	TypeClassic  = "classic"
	TypeConsumer = "consumer"
	TypeStreams  = "streams"
	TypeShare    = "share"
)

// States that groups of all types share.
const (
	StateEmpty = "Empty"
	StateDead  = "Dead" // reported for a group that does not exist
)

// Group is a group of any type.
type Group interface {
	// Summary describes the group for ListGroups and telemetry.
	Summary() Summary
	// HasMembers reports whether the group has members, including those still joining.
	HasMembers() bool
	// UsesConsumerProtocol reports whether the members are consumers, whose subscriptions
	// the coordinator can read. Kafka Connect's workers, for example, are not.
	UsesConsumerProtocol() bool
	// Subscribes reports whether a member may subscribe to a topic. It is true for every
	// topic while the subscriptions are unknown.
	Subscribes(topic string) bool
	// Assigned visits the partitions in which the members are to commit offsets, in any order. It may repeat some,
	// or name some that do not exist.
	Assigned(visit func(topic string, index int32, member Identity))
	// ValidateCommit checks the member that an OffsetCommit names, if any.
	ValidateCommit(req *kmsg.OffsetCommitRequest, at EventTime) error
	// ValidateTxnCommit checks the member that a TxnOffsetCommit names.
	ValidateTxnCommit(req *kmsg.OffsetCommitRequest, at EventTime) error
	// ValidateFetch checks the member that an OffsetFetch names, if any.
	ValidateFetch(memberID *string, epoch int32) error
	// Tombstone appends a tombstone for every key of the group, except those of its offsets.
	Tombstone(out *Output)
}

// Summary holds the attributes that groups of all types have.
type Summary struct {
	TypeName, State, ProtocolType string

	Members    int
	Epoch      int32            // or the generation
	Rebalances []wire.Rebalance // shared with the group
}

// SimpleGroup stands for a group id that no protocol has. Clients that assign
// their own partitions commit offsets under such an id. Kafka reports it as an empty classic group.
type SimpleGroup struct {
	Exists bool // the id has offsets
}

func (SimpleGroup) Summary() Summary {
	return Summary{TypeName: TypeClassic, State: StateEmpty}
}

func (SimpleGroup) Tombstone(*Output)                      {}
func (SimpleGroup) Assigned(func(string, int32, Identity)) {}
func (SimpleGroup) HasMembers() bool                       { return false }
func (SimpleGroup) UsesConsumerProtocol() bool             { return false }
func (SimpleGroup) Subscribes(string) bool                 { return false }
func (SimpleGroup) ValidateFetch(*string, int32) error     { return nil }

// ValidateCommit accepts only commits without a generation. From version 9 a member is told
// that its group is gone; earlier versions make it rejoin.
func (g SimpleGroup) ValidateCommit(req *kmsg.OffsetCommitRequest, _ EventTime) error {
	switch {
	case req.Generation < 0:
		return nil
	case g.Exists:
		return wire.ErrUnknownMember
	case req.Version >= 9:
		return wire.ErrGroupNotFound
	}
	return wire.ErrIllegalGeneration
}

func (g SimpleGroup) ValidateTxnCommit(req *kmsg.OffsetCommitRequest, at EventTime) error {
	return g.ValidateCommit(req, at)
}
