package wire

import "errors"

// Why a coordinator refuses a request of a group or of one of its members.
var (
	// ErrIllegalGeneration says that a member is of another generation of its group.
	ErrIllegalGeneration = errors.New("illegal generation")
	// ErrInconsistentProtocol says that a member and its group have no protocol in
	// common, or are not of one type.
	ErrInconsistentProtocol = errors.New("inconsistent group protocol")
	// ErrUnknownMember says that the group has no member of that id.
	ErrUnknownMember = errors.New("unknown member id")
	// ErrInvalidSession says that a session timeout is below group.min.session.timeout.ms
	// or above group.max.session.timeout.ms.
	ErrInvalidSession = errors.New("invalid session timeout")
	// ErrRebalanceInProgress says that the group is about to have another generation.
	ErrRebalanceInProgress = errors.New("rebalance in progress")
	// ErrInvalidName says that a request has a name that no record has room for.
	ErrInvalidName = errors.New("name is too long")
	// ErrNonEmptyGroup says that the group has members.
	ErrNonEmptyGroup = errors.New("group is not empty")
	// ErrGroupNotFound says that there is no group of that id.
	ErrGroupNotFound = errors.New("group id not found")
	// ErrMemberIDRequired says that a member is to join again, with the id that it is
	// given (KIP-394).
	ErrMemberIDRequired = errors.New("member id required")
	// ErrGroupFull says that the group has group.max.size members.
	ErrGroupFull = errors.New("group max size reached")
	// ErrFencedInstance says that another member has the group.instance.id (KIP-345).
	ErrFencedInstance = errors.New("fenced instance id")
	// ErrFencedMemberEpoch says that a member is at another epoch than it thinks. It has to give
	// up its partitions and join again.
	ErrFencedMemberEpoch = errors.New("fenced member epoch")
	// ErrUnreleasedInstance says that another member has the group.instance.id, and has not
	// left.
	ErrUnreleasedInstance = errors.New("unreleased instance id")
	// ErrUnsupportedAssignor says that there is no assignor of that name.
	ErrUnsupportedAssignor = errors.New("unsupported assignor")
	// ErrStaleMemberEpoch says that a commit is of another member epoch.
	ErrStaleMemberEpoch = errors.New("stale member epoch")
	// ErrInvalidRegex says that a subscription is no regular expression of RE2's.
	ErrInvalidRegex = errors.New("invalid regular expression")
	// ErrMetadataTooLarge says that a commit's metadata is longer than
	// offset.metadata.max.bytes.
	ErrMetadataTooLarge = errors.New("offset metadata too large")
	// ErrCommitTooLarge says that all of a commit does not fit one batch.
	ErrCommitTooLarge = errors.New("offset commit too large")
	// ErrUnstableOffset says that a transaction which is not over has committed an
	// offset for the partition (KIP-447).
	ErrUnstableOffset = errors.New("unstable offset commit")
	// ErrSubscribed says that a member of the group subscribes to the topic (KIP-496).
	ErrSubscribed = errors.New("group is subscribed to the topic")
	// ErrOldCommit says that a member of a group of KIP-848 commits in a version of
	// before it.
	ErrOldCommit = errors.New("OffsetCommit version too old for the consumer group protocol")
)
