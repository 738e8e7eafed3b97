package validate

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Epochs fences the offset APIs by member epoch. A group embeds it for those methods of shard.Group.
type Epochs struct {
	Group interface {
		HasMembers() bool
		// MemberEpoch returns a member's epoch, whether it uses the classic protocol, and whether it exists.
		MemberEpoch(id string) (epoch int32, isClassic, ok bool)
		// MissedTarget is reconcile.Member.MissedTarget for an existing member.
		MissedTarget(id string) bool
	}
}

// ValidateCommit requires version 9, the first with member epochs, from all but classic members.
func (e Epochs) ValidateCommit(req *kmsg.OffsetCommitRequest, at shard.EventTime) error {
	if _, isClassic, ok := e.Group.MemberEpoch(req.MemberID); req.Version < 9 && ok && !isClassic {
		return wire.ErrOldCommit
	}
	return e.ValidateTxnCommit(req, at)
}

// ValidateTxnCommit also fences a removed member that has joined again within the assignment interval. That gets its
// former epoch, so its delayed commit could otherwise overwrite that of a partition's next owner.
func (e Epochs) ValidateTxnCommit(req *kmsg.OffsetCommitRequest, _ shard.EventTime) error {
	err := e.validateMemberEpoch(req.MemberID, req.Generation)
	if _, isClassic, ok := e.Group.MemberEpoch(req.MemberID); err == nil && ok && !isClassic && e.Group.MissedTarget(req.MemberID) {
		return fmt.Errorf("%w: the member has had no assignment in epoch %d", wire.ErrStaleMemberEpoch, req.Generation)
	}
	return err
}

func (e Epochs) ValidateFetch(memberID *string, epoch int32) error {
	switch {
	case memberID == nil && epoch < 0:
		return nil // an administrator
	case memberID == nil || !e.Group.HasMembers():
		return wire.ErrUnknownMember
	}
	return e.validateMemberEpoch(*memberID, epoch)
}

// validateMemberEpoch requires a member's current epoch, or no epoch (a negative one) if the group is empty.
// A commit may override the rejection of an older epoch; see offsets.OwnerTracker.
func (e Epochs) validateMemberEpoch(memberID string, epoch int32) error {
	if epoch < 0 && !e.Group.HasMembers() {
		return nil
	}
	current, isClassic, ok := e.Group.MemberEpoch(memberID)
	switch {
	case !ok:
		return fmt.Errorf("%w: %s", wire.ErrUnknownMember, memberID)
	case epoch == current:
		return nil
	case isClassic:
		return wire.ErrIllegalGeneration
	}
	return fmt.Errorf("%w: got %d, current member epoch is %d", wire.ErrStaleMemberEpoch, epoch, current)
}
