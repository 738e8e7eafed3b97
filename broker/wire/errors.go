package wire

import (
	"errors"
	"fmt"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/broker/partition/replica/replicaerr"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// Request errors that no lower-level package defines.
var (
	// ErrUnknown is an unexpected failure, Kafka's UNKNOWN_SERVER_ERROR.
	ErrUnknown = errors.New("unexpected error")
	// ErrInvalidFetchSize means that a fetch has a negative size limit.
	ErrInvalidFetchSize = errors.New("invalid fetch size")
	// ErrTimedOut means that the request's own timeout expired.
	ErrTimedOut = errors.New("request timed out")
	// ErrMessageTooLarge means that a batch exceeds max.message.bytes.
	ErrMessageTooLarge = errors.New("record batch too large")
	// ErrNotEnoughReplicas means that the ISR is below min.insync.replicas. Nothing was
	// written.
	ErrNotEnoughReplicas = errors.New("not enough in-sync replicas")
	// ErrNotEnoughReplicasAfter means that the ISR fell below min.insync.replicas after the
	// append. The records may still be committed.
	ErrNotEnoughReplicasAfter = errors.New("not enough in-sync replicas after the append")
	// ErrInvalidRequiredAcks means that acks is not -1, 0 or 1.
	ErrInvalidRequiredAcks = errors.New("invalid required acks")
	// ErrInvalidTimestamp means that a record's timestamp is too far from the broker's time.
	ErrInvalidTimestamp = errors.New("invalid timestamp")
	// ErrUnsupportedVersion means that the API version is not served, or does not support a
	// feature that the request uses.
	ErrUnsupportedVersion = errors.New("unsupported version")
	// ErrUnsupportedFormat means that the log's message format cannot serve the request.
	ErrUnsupportedFormat = errors.New("unsupported for this message format")
	// ErrDuplicateSequence means that a batch is a duplicate whose offset is no longer
	// known.
	ErrDuplicateSequence = errors.New("duplicate sequence number")
	// ErrInvalidTxnState means that a request is not valid in the transaction's current
	// state.
	ErrInvalidTxnState = errors.New("invalid transaction state")
	// ErrNoTransactionalID means that a request has a transactional batch but no
	// transactional id.
	ErrNoTransactionalID = errors.New("transactional batch without a transactional id")
	// ErrUnknownProducer means that there is no state for the producer id.
	ErrUnknownProducer = errors.New("unknown producer id")
	// ErrFetchSessionNotFound means that the fetch session does not exist.
	ErrFetchSessionNotFound = errors.New("fetch session id not found")
	// ErrInvalidSessionEpoch means that the request's epoch is not the one that its fetch
	// session expects.
	ErrInvalidSessionEpoch = errors.New("invalid fetch session epoch")
	// ErrSessionTopicID means that only one of a request and its fetch session uses topic
	// ids.
	ErrSessionTopicID = errors.New("inconsistent use of topic ids in the fetch session")
	// ErrUnsupportedCompression means that the request's version does not allow the codec.
	ErrUnsupportedCompression = errors.New("unsupported compression type")
	// ErrOffsetNotAvailable means that a new leader's high watermark has not yet reached the
	// log end offset that it had when it was elected.
	ErrOffsetNotAvailable = errors.New("offset not available")
	// ErrInvalidRecord means that a record or batch failed validation.
	ErrInvalidRecord = errors.New("invalid record")
	// ErrCoordinatorLoading means that the coordinator is still loading its state. It is
	// retriable.
	ErrCoordinatorLoading = errors.New("coordinator load in progress")
	// ErrCoordinatorNotAvailable means that the group currently has no coordinator.
	ErrCoordinatorNotAvailable = errors.New("coordinator not available")
	// ErrNotCoordinator means that another node coordinates the group.
	ErrNotCoordinator = errors.New("not the coordinator")
	// ErrInvalidGroupID means that the group id is not allowed.
	ErrInvalidGroupID = errors.New("invalid group id")
	// ErrResourceNotFound means that the request names a resource that does not exist.
	ErrResourceNotFound = errors.New("resource not found")
	// ErrStorage is a disk error that another broker reported.
	ErrStorage = errors.New("storage error")
	// ErrInconsistentTopicID means that a topic's name and id do not match.
	ErrInconsistentTopicID = errors.New("inconsistent topic id")
)

// CodeNone is the code of success.
const CodeNone int16 = 0

// errorCodes maps errors to Kafka's error codes and back. The first match wins in both
// directions, so an error comes before any that it wraps.
var errorCodes = [...]struct {
	err   error
	kafka *kerr.Error
}{
	{storage.ErrOutOfRange, kerr.OffsetOutOfRange},
	{ErrInvalidRecord, kerr.InvalidRecord},
	{record.ErrInvalid, kerr.InvalidRecord},
	{record.ErrCorrupt, kerr.CorruptMessage},
	{metadata.ErrUnknownTopic, kerr.UnknownTopicOrPartition},
	{ErrInvalidFetchSize, kerr.InvalidFetchSize},
	{metadata.ErrLeaderNotAvailable, kerr.LeaderNotAvailable},
	{replicaerr.ErrNotLeader, kerr.NotLeaderForPartition},
	{metadata.ErrNotQuorumLeader, kerr.NotLeaderForPartition},
	{storage.ErrGone, kerr.NotLeaderForPartition}, // the client refreshes its metadata and retries
	{ErrTimedOut, kerr.RequestTimedOut},
	{metadata.ErrReplicaNotAvailable, kerr.ReplicaNotAvailable},
	{ErrMessageTooLarge, kerr.MessageTooLarge},
	{codec.ErrTooLarge, kerr.MessageTooLarge},
	{ErrMetadataTooLarge, kerr.OffsetMetadataTooLarge},
	{ErrCoordinatorLoading, kerr.CoordinatorLoadInProgress},
	{ErrCoordinatorNotAvailable, kerr.CoordinatorNotAvailable},
	{ErrNotCoordinator, kerr.NotCoordinator},
	{metadata.ErrInvalidTopic, kerr.InvalidTopicException},
	{ErrNotEnoughReplicas, kerr.NotEnoughReplicas},
	{ErrNotEnoughReplicasAfter, kerr.NotEnoughReplicasAfterAppend},
	{ErrInvalidRequiredAcks, kerr.InvalidRequiredAcks},
	{ErrIllegalGeneration, kerr.IllegalGeneration},
	{ErrInconsistentProtocol, kerr.InconsistentGroupProtocol},
	{ErrInvalidGroupID, kerr.InvalidGroupID},
	{ErrUnknownMember, kerr.UnknownMemberID},
	{ErrInvalidSession, kerr.InvalidSessionTimeout},
	{ErrRebalanceInProgress, kerr.RebalanceInProgress},
	{ErrCommitTooLarge, kerr.InvalidCommitOffsetSize},
	{ErrTopicAuthorization, kerr.TopicAuthorizationFailed},
	{ErrGroupAuthorization, kerr.GroupAuthorizationFailed},
	{ErrClusterAuthorization, kerr.ClusterAuthorizationFailed},
	{ErrInvalidTimestamp, kerr.InvalidTimestamp},
	{codec.ErrTimestampType, kerr.InvalidTimestamp},
	{ErrUnknownSCRAMMechanism, kerr.UnsupportedSaslMechanism},
	{ErrUnsupportedVersion, kerr.UnsupportedVersion},
	{ErrOldCommit, kerr.UnsupportedVersion},
	{metadata.ErrUnsupportedLevel, kerr.UnsupportedVersion},
	{metadata.ErrTopicExists, kerr.TopicAlreadyExists},
	{metadata.ErrInvalidPartitions, kerr.InvalidPartitions},
	{metadata.ErrInvalidReplicationFactor, kerr.InvalidReplicationFactor},
	{metadata.ErrInvalidReplicaAssignment, kerr.InvalidReplicaAssignment},
	{metadata.ErrInvalidConfig, kerr.InvalidConfig},
	{metadata.ErrNotController, kerr.NotController},
	{metadata.ErrInvalidRequest, kerr.InvalidRequest},
	{ErrInvalidName, kerr.InvalidRequest},
	{ErrUnsupportedFormat, kerr.UnsupportedForMessageFormat},
	{metadata.ErrPolicyViolation, kerr.PolicyViolation},
	{producer.ErrOutOfOrder, kerr.OutOfOrderSequenceNumber},
	{ErrDuplicateSequence, kerr.DuplicateSequenceNumber},
	{producer.ErrFenced, kerr.InvalidProducerEpoch},
	{ErrInvalidTxnState, kerr.InvalidTxnState},
	{ErrProducerIDMapping, kerr.InvalidProducerIDMapping},
	{ErrInvalidTxnTimeout, kerr.InvalidTransactionTimeout},
	{ErrConcurrentTransactions, kerr.ConcurrentTransactions},
	{producer.ErrCoordinatorFenced, kerr.TransactionCoordinatorFenced},
	{ErrNoTransactionalID, kerr.TransactionalIDAuthorizationFailed},
	{ErrTransactionalIDAuthorization, kerr.TransactionalIDAuthorizationFailed},
	{metadata.ErrSecurityDisabled, kerr.SecurityDisabled},
	{metadata.ErrNotAttempted, kerr.OperationNotAttempted},
	{ErrStorage, kerr.KafkaStorageError},
	{storage.ErrNoSpace, kerr.KafkaStorageError},
	{storage.ErrNotNext, kerr.KafkaStorageError},
	{storage.ErrUnknownLog, kerr.KafkaStorageError},
	{ErrLogDirNotFound, kerr.LogDirNotFound},
	{ErrUnknownProducer, kerr.UnknownProducerID},
	{ErrTokensDisabled, kerr.DelegationTokenAuthDisabled},
	{ErrTokenRequestNotAllowed, kerr.DelegationTokenRequestNotAllowed},
	{ErrTokenNotFound, kerr.DelegationTokenNotFound},
	{ErrTokenExpired, kerr.DelegationTokenExpired},
	{ErrTokenOwnerMismatch, kerr.DelegationTokenOwnerMismatch},
	{ErrTokenAuthorization, kerr.DelegationTokenAuthorizationFailed},
	{ErrInvalidPrincipalType, kerr.InvalidPrincipalType},
	{ErrNonEmptyGroup, kerr.NonEmptyGroup},
	{ErrGroupNotFound, kerr.GroupIDNotFound},
	{ErrFetchSessionNotFound, kerr.FetchSessionIDNotFound},
	{ErrInvalidSessionEpoch, kerr.InvalidFetchSessionEpoch},
	{metadata.ErrTopicDeletionDisabled, kerr.TopicDeletionDisabled},
	{replicaerr.ErrFencedEpoch, kerr.FencedLeaderEpoch},
	{metadata.ErrFencedLeaderEpoch, kerr.FencedLeaderEpoch},
	{replicaerr.ErrUnknownEpoch, kerr.UnknownLeaderEpoch},
	{ErrUnsupportedCompression, kerr.UnsupportedCompressionType},
	{codec.ErrUnknownCodec, kerr.UnsupportedCompressionType},
	{metadata.ErrStaleBrokerEpoch, kerr.StaleBrokerEpoch},
	{ErrOffsetNotAvailable, kerr.OffsetNotAvailable},
	{ErrMemberIDRequired, kerr.MemberIDRequired},
	{metadata.ErrPreferredLeaderNotAvailable, kerr.PreferredLeaderNotAvailable},
	{ErrGroupFull, kerr.GroupMaxSizeReached},
	{ErrFencedInstance, kerr.FencedInstanceID},
	{metadata.ErrEligibleLeadersNotAvailable, kerr.EligibleLeadersNotAvailable},
	{metadata.ErrElectionNotNeeded, kerr.ElectionNotNeeded},
	{metadata.ErrNoReassignmentInProgress, kerr.NoReassignmentInProgress},
	{ErrSubscribed, kerr.GroupSubscribedToTopic},
	{codec.ErrControl, kerr.InvalidRecord},
	{codec.ErrProducer, kerr.InvalidRecord},
	{record.ErrMagic, kerr.InvalidRecord}, // as Kafka does for old formats in Produce 3 and later
	{ErrUnstableOffset, kerr.UnstableOffsetCommit},
	{ErrQuotaExceeded, kerr.ThrottlingQuotaExceeded},
	{ErrProducerFenced, kerr.ProducerFenced},
	{ErrResourceNotFound, kerr.ResourceNotFound},
	{ErrDuplicateResource, kerr.DuplicateResource},
	{ErrUnacceptableCredential, kerr.UnacceptableCredential},
	{metadata.ErrInvalidUpdateVersion, kerr.InvalidUpdateVersion},
	{metadata.ErrUnknownTopicID, kerr.UnknownTopicID},
	{metadata.ErrDuplicateBroker, kerr.DuplicateBrokerRegistration},
	{metadata.ErrBrokerNotRegistered, kerr.BrokerIDNotRegistered},
	{ErrInconsistentTopicID, kerr.InconsistentTopicID},
	{metadata.ErrInconsistentClusterID, kerr.InconsistentClusterID},
	{ErrTransactionalIDNotFound, kerr.TransactionalIDNotFound},
	{ErrSessionTopicID, kerr.FetchSessionTopicIDError},
	{metadata.ErrIneligibleReplica, kerr.IneligibleReplica},
	{metadata.ErrNewLeaderElected, kerr.NewLeaderElected},
	{ErrFencedMemberEpoch, kerr.FencedMemberEpoch},
	{ErrUnreleasedInstance, kerr.UnreleasedInstanceID},
	{ErrUnsupportedAssignor, kerr.UnsupportedAssignor},
	{ErrStaleMemberEpoch, kerr.StaleMemberEpoch},
	{metadata.ErrMismatchedEndpoint, kerr.MismatchedEndpointType},
	{metadata.ErrUnsupportedEndpoint, kerr.UnsupportedEndpointType},
	{metadata.ErrInvalidRegistration, kerr.InvalidRegistration},
	{ErrTransactionAbortable, kerr.TransactionAbortable},
	{ErrFencedStateEpoch, kerr.FencedStateEpoch},
	{metadata.ErrDuplicateVoter, kerr.DuplicateVoter},
	{metadata.ErrVoterNotFound, kerr.VoterNotFound},
	{ErrInvalidRecordState, kerr.InvalidRecordState},
	{ErrShareSessionNotFound, kerr.ShareSessionNotFound},
	{ErrShareSessionEpoch, kerr.InvalidShareSessionEpoch},
	{ErrShareSessionLimit, kerr.ShareSessionLimitReached},
	{ErrInvalidRegex, kerr.InvalidRegularExpression},
	{ErrRebootstrapRequired, kerr.RebootstrapRequired},
	{ErrInvalidTopology, kerr.StreamsInvalidTopology},
	{ErrControllerNotRegistered, kerr.ControllerIDNotRegistered},
	{ErrUnknown, kerr.UnknownServerError},
}

// Code returns the Kafka error code for err: 0 for nil, and UNKNOWN_SERVER_ERROR (-1) for
// an error without a mapping.
func Code(err error) int16 {
	if err == nil {
		return CodeNone
	}
	for i := range errorCodes {
		if errors.Is(err, errorCodes[i].err) {
			return errorCodes[i].kafka.Code
		}
	}
	var corruption *storage.CorruptionError
	var errno syscall.Errno
	if errors.As(err, &corruption) || errors.As(err, &errno) {
		return kerr.KafkaStorageError.Code
	}
	return kerr.UnknownServerError.Code
}

// ErrorOf returns the error for a code that another broker sent: nil for 0, and
// ErrUnknown, wrapped with the number, for a code that pawl never sends.
func ErrorOf(code int16) error {
	if code == CodeNone {
		return nil
	}
	for i := range errorCodes {
		if errorCodes[i].kafka.Code == code {
			return errorCodes[i].err
		}
	}
	return fmt.Errorf("%w: code %d", ErrUnknown, code)
}

// Message returns the text for a response's error message field, or nil for nil. It
// describes this particular failure rather than the error code.
func Message(err error) *string {
	if err == nil {
		return nil
	}
	s := err.Error()
	if len(s) > maxStringBytes { // it may quote a name of that length
		s = strings.ToValidUTF8(s[:maxStringBytes], "")
	}
	return &s
}
