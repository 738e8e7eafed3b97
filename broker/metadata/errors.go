package metadata

import "errors"

// The errors of metadata requests and records. Package wire maps them to Kafka's error
// codes.
var (
	// ErrUnknownTopic means that the topic or partition does not exist.
	ErrUnknownTopic = errors.New("unknown topic or partition")
	// ErrUnknownTopicID means that no topic has the id.
	ErrUnknownTopicID = errors.New("unknown topic id")
	// ErrTopicExists means that a topic already has the name.
	ErrTopicExists = errors.New("topic already exists")
	// ErrInvalidTopic means that the topic name is illegal.
	ErrInvalidTopic = errors.New("invalid topic name")
	// ErrInvalidPartitions means that the partition count is out of range.
	ErrInvalidPartitions = errors.New("invalid number of partitions")
	// ErrInvalidReplicationFactor means that the replication factor is out of range or
	// exceeds the number of brokers.
	ErrInvalidReplicationFactor = errors.New("invalid replication factor")
	// ErrInvalidReplicaAssignment means that a manual replica assignment is invalid.
	ErrInvalidReplicaAssignment = errors.New("invalid replica assignment")
	// ErrInvalidConfig means that a setting is unknown or its value is invalid.
	ErrInvalidConfig = errors.New("invalid configuration")
	// ErrInvalidRequest means that the request is inconsistent or not allowed.
	ErrInvalidRequest = errors.New("invalid request")
	// ErrPolicyViolation means that the change exceeds a limit, such as the number of
	// records per request.
	ErrPolicyViolation = errors.New("policy violation")
	// ErrTopicDeletionDisabled means that delete.topic.enable is false.
	ErrTopicDeletionDisabled = errors.New("topic deletion is disabled")
	// ErrSecurityDisabled means that no authorizer is configured.
	ErrSecurityDisabled = errors.New("security is disabled")
	// ErrNotController means that this node is not the active controller.
	ErrNotController = errors.New("not the controller")
	// ErrDuplicateBroker means that another process is registered with the broker id.
	ErrDuplicateBroker = errors.New("duplicate broker registration")
	// ErrLeaderNotAvailable means that the partition has no leader.
	ErrLeaderNotAvailable = errors.New("leader not available")
	// ErrReplicaNotAvailable means that some replicas are offline.
	ErrReplicaNotAvailable = errors.New("replica not available")
	// ErrElectionNotNeeded means that the partition already has the requested kind of
	// leader.
	ErrElectionNotNeeded = errors.New("election not needed")
	// ErrPreferredLeaderNotAvailable means that the preferred replica cannot lead, as
	// when it is out of sync or its broker is fenced or shutting down.
	ErrPreferredLeaderNotAvailable = errors.New("preferred leader not available")
	// ErrEligibleLeadersNotAvailable means that no replica can lead.
	ErrEligibleLeadersNotAvailable = errors.New("eligible leaders not available")
	// ErrNoReassignmentInProgress means that there is no reassignment to cancel.
	ErrNoReassignmentInProgress = errors.New("no reassignment in progress")
	// ErrBrokerNotRegistered means that no broker has the id.
	ErrBrokerNotRegistered = errors.New("broker not registered")
	// ErrStaleBrokerEpoch means that the sender is not registered, or has since
	// registered with a newer epoch (KIP-380).
	ErrStaleBrokerEpoch = errors.New("stale broker epoch")
	// ErrInvalidRegistration means that a registration is malformed or lacks a client
	// listener.
	ErrInvalidRegistration = errors.New("invalid broker registration")
	// ErrFencedLeaderEpoch means that the request's leader epoch is stale.
	ErrFencedLeaderEpoch = errors.New("fenced leader epoch")
	// ErrNotAttempted replaces ErrIneligibleReplica in older versions of AlterPartition.
	// Kafka: OPERATION_NOT_ATTEMPTED.
	ErrNotAttempted = errors.New("operation not attempted")
	// ErrNewLeaderElected means that an ISR change was applied and moved leadership to
	// another broker.
	ErrNewLeaderElected = errors.New("new leader elected")
	// ErrInconsistentClusterID means that the request is for another cluster.
	ErrInconsistentClusterID = errors.New("inconsistent cluster id")
	// ErrNotQuorumLeader means that only the leader of the metadata quorum can serve the
	// request.
	ErrNotQuorumLeader = errors.New("not the leader of the metadata quorum")
	// ErrDuplicateVoter means that the node is already a voter.
	ErrDuplicateVoter = errors.New("duplicate voter")
	// ErrVoterNotFound means that the node is not a voter.
	ErrVoterNotFound = errors.New("voter not found")
	// ErrInvalidUpdateVersion means that an ISR change has a stale partition epoch, or
	// that a feature level cannot be set.
	ErrInvalidUpdateVersion = errors.New("invalid update version")
	// ErrIneligibleReplica means that a replica cannot join the ISR: its broker is
	// fenced, is shutting down or has a different epoch (KIP-841, KIP-903).
	ErrIneligibleReplica = errors.New("ineligible replica")
	// ErrUnsupportedEndpoint means that the endpoint type is neither brokers nor
	// controllers. Kafka: UNSUPPORTED_ENDPOINT_TYPE.
	ErrUnsupportedEndpoint = errors.New("unsupported endpoint type")
	// ErrMismatchedEndpoint means that a request for controller endpoints was sent to a
	// broker listener, or the reverse.
	ErrMismatchedEndpoint = errors.New("mismatched endpoint type")
	// ErrUnsupportedLevel means that a node does not support the cluster's feature level.
	ErrUnsupportedLevel = errors.New("unsupported feature level")

	// ErrMalformed means that the bytes are not a valid encoding of records.
	ErrMalformed = errors.New("malformed metadata records")
	// ErrInapplicable means that a record is inconsistent with the image that it is
	// applied to. Records that the controller generates never cause it.
	ErrInapplicable = errors.New("metadata record cannot be applied")
)
