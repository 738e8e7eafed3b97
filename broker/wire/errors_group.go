package wire

import "errors"

// Errors of the group coordinator.
var (
	// ErrIllegalGeneration means that the request's generation is not the group's.
	ErrIllegalGeneration = errors.New("illegal generation")
	// ErrInconsistentProtocol means that a member's protocol type differs from the group's,
	// or that they have no protocol in common.
	ErrInconsistentProtocol = errors.New("inconsistent group protocol")
	// ErrUnknownMember means that the group has no member with that id.
	ErrUnknownMember = errors.New("unknown member id")
	// ErrInvalidSession means that a session timeout is below group.min.session.timeout.ms
	// or above group.max.session.timeout.ms.
	ErrInvalidSession = errors.New("invalid session timeout")
	// ErrRebalanceInProgress means that the group is rebalancing.
	ErrRebalanceInProgress = errors.New("rebalance in progress")
	// ErrInvalidName means that a name is too long to be stored in a coordinator record.
	ErrInvalidName = errors.New("name is too long")
	// ErrNonEmptyGroup means that the group still has members.
	ErrNonEmptyGroup = errors.New("group is not empty")
	// ErrGroupNotFound means that the group does not exist.
	ErrGroupNotFound = errors.New("group id not found")
	// ErrMemberIDRequired means that the member must rejoin with the id in the response
	// (KIP-394).
	ErrMemberIDRequired = errors.New("member id required")
	// ErrGroupFull means that the group already has group.max.size members.
	ErrGroupFull = errors.New("group max size reached")
	// ErrFencedInstance means that another member has taken over the group.instance.id
	// (KIP-345).
	ErrFencedInstance = errors.New("fenced instance id")
	// ErrFencedMemberEpoch means that a heartbeat has the wrong member epoch. The member
	// must release its partitions and rejoin.
	ErrFencedMemberEpoch = errors.New("fenced member epoch")
	// ErrUnreleasedInstance means that another member has the group.instance.id and has not
	// left.
	ErrUnreleasedInstance = errors.New("unreleased instance id")
	// ErrUnsupportedAssignor means that there is no assignor with that name.
	ErrUnsupportedAssignor = errors.New("unsupported assignor")
	// ErrStaleMemberEpoch means that an offset commit has the wrong member epoch.
	ErrStaleMemberEpoch = errors.New("stale member epoch")
	// ErrInvalidRegex means that a subscription is not a valid RE2 regular expression.
	ErrInvalidRegex = errors.New("invalid regular expression")
	// ErrInvalidTopology means that the topology of a streams group is inconsistent or too large.
	ErrInvalidTopology = errors.New("invalid topology")
	// ErrMetadataTooLarge means that a commit's metadata exceeds offset.metadata.max.bytes.
	ErrMetadataTooLarge = errors.New("offset metadata too large")
	// ErrCommitTooLarge means that an offset commit does not fit in one batch.
	ErrCommitTooLarge = errors.New("offset commit too large")
	// ErrUnstableOffset means that an open transaction has committed an offset for the
	// partition (KIP-447).
	ErrUnstableOffset = errors.New("unstable offset commit")
	// ErrSubscribed means that a member of the group subscribes to the topic (KIP-496).
	ErrSubscribed = errors.New("group is subscribed to the topic")
	// ErrOldCommit means that a member of a KIP-848 group used an OffsetCommit version that
	// predates that protocol.
	ErrOldCommit = errors.New("OffsetCommit version too old for the consumer group protocol")
)
