package kafka

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
)

// IsDenial reports whether an error code means that the client lacks a permission.
func IsDenial(code int16) bool {
	switch code {
	case kerr.TopicAuthorizationFailed.Code, kerr.GroupAuthorizationFailed.Code,
		kerr.ClusterAuthorizationFailed.Code, kerr.TransactionalIDAuthorizationFailed.Code:
		return true
	}
	return false
}

// Error codes of any coordinator.
const (
	CodeCoordinatorLoading      = 14
	CodeCoordinatorNotAvailable = 15
	CodeNotCoordinator          = 16
)

// Error codes of the group coordinator.
const (
	CodeIllegalGeneration   = 22
	CodeUnknownMember       = 25
	CodeRebalanceInProgress = 27
	CodeGroupNotFound       = 69
	CodeMemberIDRequired    = 79
	CodeFencedInstance      = 82
	CodeFencedMemberEpoch   = 110
	CodeUnreleasedInstance  = 111
	CodeStaleMemberEpoch    = 113
)

// The error codes that clients distinguish.
const (
	CodeUnknownServer                = -1
	CodeOffsetOutOfRange             = 1
	CodeUnknownTopic                 = 3
	CodeLeaderNotAvailable           = 5
	CodeNotLeader                    = 6
	CodeTimedOut                     = 7
	CodeBrokerNotAvailable           = 8
	CodeMessageTooLarge              = 10
	CodeMetadataTooLarge             = 12
	CodeNotEnoughReplicas            = 19
	CodeNotEnoughReplicasAfterAppend = 20
	CodeTopicExists                  = 36
	CodeInvalidRequest               = 42
	CodeOutOfOrderSequence           = 45
	CodeDuplicateSequence            = 46
	CodeStorageError                 = 56
	CodeUnknownProducer              = 59
	CodeFetchSessionNotFound         = 70
	CodeFencedLeaderEpoch            = 74
	CodeUnknownLeaderEpoch           = 75
	CodeUnknownTopicID               = 100
)

// CodeName returns Kafka's name of an error code.
func CodeName(code int16) string {
	if err, ok := kerr.ErrorForCode(code).(*kerr.Error); ok {
		return err.Message
	}
	return strconv.Itoa(int(code))
}
