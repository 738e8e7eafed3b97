package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

// simpleGroup stands for a group id that is neither a classic nor a consumer group. Clients that assign
// their own partitions commit offsets under such an id. Kafka reports it as an empty classic group.
type simpleGroup struct {
	exists bool // the id has offsets
}

func (simpleGroup) summary() groupSummary {
	return groupSummary{typeName: typeClassic, state: stateEmpty}
}

func (simpleGroup) tombstone(*Out)                     {}
func (simpleGroup) hasMembers() bool                   { return false }
func (simpleGroup) usesConsumerProtocol() bool         { return false }
func (simpleGroup) subscribes(string) bool             { return false }
func (simpleGroup) validateFetch(*string, int32) error { return nil }

// validateCommit accepts only commits without a generation. From version 9 a member is told
// that its group is gone; earlier versions make it rejoin.
func (g simpleGroup) validateCommit(req *kmsg.OffsetCommitRequest, _ Moment) error {
	switch {
	case req.Generation < 0:
		return nil
	case g.exists:
		return wire.ErrUnknownMember
	case req.Version >= 9:
		return wire.ErrGroupNotFound
	}
	return wire.ErrIllegalGeneration
}

func (g simpleGroup) validateTxnCommit(req *kmsg.OffsetCommitRequest, at Moment) error {
	return g.validateCommit(req, at)
}
