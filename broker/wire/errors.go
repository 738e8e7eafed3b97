package wire

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/producer"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// Why a node refuses a request, where no package below has the reason for its
// own.
var (
	// ErrUnknown is the reason for what ought not to happen.
	ErrUnknown = errors.New("unexpected error")
	// ErrInvalidFetchSize says a fetch asks for a negative number of bytes.
	ErrInvalidFetchSize = errors.New("invalid fetch size")
	// ErrTimedOut says the request's own time limit passed.
	ErrTimedOut = errors.New("request timed out")
	// ErrMessageTooLarge says a batch is above max.message.bytes.
	ErrMessageTooLarge = errors.New("record batch too large")
	// ErrNotEnoughReplicas says the in-sync replicas are fewer than
	// min.insync.replicas; nothing was written.
	ErrNotEnoughReplicas = errors.New("not enough in-sync replicas")
	// ErrNotEnoughReplicasAfter is the same found after the write, which may
	// still become committed.
	ErrNotEnoughReplicasAfter = errors.New("not enough in-sync replicas after the append")
	// ErrInvalidRequiredAcks says acks is not -1, 0 or 1.
	ErrInvalidRequiredAcks = errors.New("invalid required acks")
	// ErrInvalidTimestamp says a record's time is too far from the broker's.
	ErrInvalidTimestamp = errors.New("invalid timestamp")
	// ErrUnsupportedVersion says the API, or something in the request, is not
	// known in that version.
	ErrUnsupportedVersion = errors.New("unsupported version")
	// ErrUnsupportedFormat says the log's message format cannot serve the
	// request.
	ErrUnsupportedFormat = errors.New("unsupported for this message format")
	// ErrDuplicateSequence says a batch was written before, too long ago to say
	// where.
	ErrDuplicateSequence = errors.New("duplicate sequence number")
	// ErrInvalidTxnState says a transactional request does not fit its
	// transaction.
	ErrInvalidTxnState = errors.New("invalid transaction state")
	// ErrNoTransactionalID says that a request has a transactional batch and no transactional id.
	ErrNoTransactionalID = errors.New("transactional batch without a transactional id")
	// ErrUnknownProducer says nothing is known of a producer id.
	ErrUnknownProducer = errors.New("unknown producer id")
	// ErrFetchSessionNotFound says there is no such fetch session.
	ErrFetchSessionNotFound = errors.New("fetch session id not found")
	// ErrInvalidSessionEpoch says a fetch session is at another epoch.
	ErrInvalidSessionEpoch = errors.New("invalid fetch session epoch")
	// ErrSessionTopicID says a fetch session has topic ids and the request does
	// not, or the other way round.
	ErrSessionTopicID = errors.New("inconsistent use of topic ids in the fetch session")
	// ErrUnsupportedCompression says the codec is not allowed in that version.
	ErrUnsupportedCompression = errors.New("unsupported compression type")
	// ErrOffsetNotAvailable says a new leader's high watermark has not reached
	// the log end it was elected with.
	ErrOffsetNotAvailable = errors.New("offset not available")
	// ErrInvalidRecord says a record or a batch may not be written.
	ErrInvalidRecord = errors.New("invalid record")
	// ErrCoordinatorLoading says that whoever coordinates is not ready: the client
	// is to ask again.
	ErrCoordinatorLoading = errors.New("coordinator load in progress")
	// ErrCoordinatorNotAvailable says that nobody coordinates the group now.
	ErrCoordinatorNotAvailable = errors.New("coordinator not available")
	// ErrNotCoordinator says that another node coordinates the group.
	ErrNotCoordinator = errors.New("not the coordinator")
	// ErrInvalidGroupID says that a group cannot have that id.
	ErrInvalidGroupID = errors.New("invalid group id")
	// ErrResourceNotFound says a request names a resource that is not there.
	ErrResourceNotFound = errors.New("resource not found")
	// ErrStorage says another broker's disk fails it.
	ErrStorage = errors.New("storage error")
	// ErrInconsistentTopicID says a topic's name and id do not belong together.
	ErrInconsistentTopicID = errors.New("inconsistent topic id")
)

// CodeNone is the code of success.
const CodeNone int16 = 0

// codes maps errors to Kafka's error codes and back. The first match wins in both
// directions, so an error comes before any that it wraps.
var codes = [...]struct {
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
	{replica.ErrNotLeader, kerr.NotLeaderForPartition},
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
	{ErrNonEmptyGroup, kerr.NonEmptyGroup},
	{ErrGroupNotFound, kerr.GroupIDNotFound},
	{ErrFetchSessionNotFound, kerr.FetchSessionIDNotFound},
	{ErrInvalidSessionEpoch, kerr.InvalidFetchSessionEpoch},
	{metadata.ErrTopicDeletionDisabled, kerr.TopicDeletionDisabled},
	{replica.ErrFencedEpoch, kerr.FencedLeaderEpoch},
	{metadata.ErrFencedLeaderEpoch, kerr.FencedLeaderEpoch},
	{replica.ErrUnknownEpoch, kerr.UnknownLeaderEpoch},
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
	{record.ErrMagic, kerr.InvalidRecord}, // what Kafka says of old formats in Produce 3 and later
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
	{metadata.ErrDuplicateVoter, kerr.DuplicateVoter},
	{metadata.ErrVoterNotFound, kerr.VoterNotFound},
	{ErrInvalidRegex, kerr.InvalidRegularExpression},
	{ErrRebootstrapRequired, kerr.RebootstrapRequired},
	{ErrControllerNotRegistered, kerr.ControllerIDNotRegistered},
	{ErrUnknown, kerr.UnknownServerError},
}

// Code is Kafka's number for err: 0 for nil, and UNKNOWN_SERVER_ERROR (-1) for
// an error that has no number.
func Code(err error) int16 {
	if err == nil {
		return CodeNone
	}
	for i := range codes {
		if errors.Is(err, codes[i].err) {
			return codes[i].kafka.Code
		}
	}
	var damage *storage.DamageError
	var disk syscall.Errno
	if errors.As(err, &damage) || errors.As(err, &disk) {
		return kerr.KafkaStorageError.Code
	}
	return kerr.UnknownServerError.Code
}

// ErrorOf is what a code of another broker means: nil for 0, and ErrUnknown,
// which tells the number, for a code that pawl never sends.
func ErrorOf(code int16) error {
	if code == CodeNone {
		return nil
	}
	for i := range codes {
		if codes[i].kafka.Code == code {
			return codes[i].err
		}
	}
	return fmt.Errorf("%w: code %d", ErrUnknown, code)
}

// Message is the text that goes with Code(err) where a response has room for
// one: what happened in this case, not what the code means in general. It is
// nil for nil.
func Message(err error) *string {
	if err == nil {
		return nil
	}
	s := err.Error()
	return &s
}
