package control

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

const (
	topicErrors       = "UNKNOWN_TOPIC_OR_PARTITION TOPIC_AUTHORIZATION_FAILED "
	leaderErrors      = topicErrors + "NOT_LEADER_OR_FOLLOWER KAFKA_STORAGE_ERROR "
	readErrors        = leaderErrors + "FENCED_LEADER_EPOCH UNKNOWN_LEADER_EPOCH REPLICA_NOT_AVAILABLE OFFSET_NOT_AVAILABLE "
	coordinatorErrors = "NOT_COORDINATOR COORDINATOR_NOT_AVAILABLE COORDINATOR_LOAD_IN_PROGRESS "
	groupErrors       = coordinatorErrors + "GROUP_AUTHORIZATION_FAILED "
	memberErrors      = groupErrors + "UNKNOWN_MEMBER_ID FENCED_INSTANCE_ID "
	generationErrors  = memberErrors + "ILLEGAL_GENERATION REBALANCE_IN_PROGRESS "
	commitErrors      = generationErrors + topicErrors + "OFFSET_METADATA_TOO_LARGE INVALID_COMMIT_OFFSET_SIZE REQUEST_TIMED_OUT "
	heartbeatErrors   = groupErrors + "UNKNOWN_MEMBER_ID FENCED_MEMBER_EPOCH GROUP_MAX_SIZE_REACHED TOPIC_AUTHORIZATION_FAILED "
	producerErrors    = "INVALID_PRODUCER_EPOCH INVALID_PRODUCER_ID_MAPPING INVALID_TXN_STATE TRANSACTION_ABORTABLE TRANSACTIONAL_ID_AUTHORIZATION_FAILED "
	transactionErrors = coordinatorErrors + producerErrors + "PRODUCER_FENCED CONCURRENT_TRANSACTIONS "
	shareErrors       = "GROUP_AUTHORIZATION_FAILED SHARE_SESSION_NOT_FOUND INVALID_SHARE_SESSION_EPOCH "
	controllerErrors  = "NOT_CONTROLLER REQUEST_TIMED_OUT THROTTLING_QUOTA_EXCEEDED TOPIC_AUTHORIZATION_FAILED "
)

// apiErrors has the errors that can be ordered for each API, besides UNKNOWN_SERVER_ERROR. It leaves out those whose
// response needs further data, such as MEMBER_ID_REQUIRED, and those that claim an effect, such as DUPLICATE_SEQUENCE_NUMBER.
var apiErrors = map[kmsg.Key]string{
	kmsg.Produce: leaderErrors + producerErrors + `CORRUPT_MESSAGE INVALID_RECORD INVALID_TIMESTAMP INVALID_REQUIRED_ACKS MESSAGE_TOO_LARGE
		NOT_ENOUGH_REPLICAS NOT_ENOUGH_REPLICAS_AFTER_APPEND REQUEST_TIMED_OUT OUT_OF_ORDER_SEQUENCE_NUMBER UNKNOWN_PRODUCER_ID
		INVALID_TOPIC_EXCEPTION CLUSTER_AUTHORIZATION_FAILED UNSUPPORTED_COMPRESSION_TYPE LEADER_NOT_AVAILABLE`,
	kmsg.Fetch:                  readErrors + "OFFSET_OUT_OF_RANGE CORRUPT_MESSAGE UNKNOWN_TOPIC_ID",
	kmsg.ListOffsets:            readErrors + "LEADER_NOT_AVAILABLE REQUEST_TIMED_OUT",
	kmsg.Metadata:               topicErrors + "LEADER_NOT_AVAILABLE INVALID_TOPIC_EXCEPTION",
	kmsg.FindCoordinator:        "COORDINATOR_NOT_AVAILABLE GROUP_AUTHORIZATION_FAILED TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
	kmsg.OffsetCommit:           commitErrors + "STALE_MEMBER_EPOCH",
	kmsg.OffsetFetch:            groupErrors + "UNKNOWN_MEMBER_ID STALE_MEMBER_EPOCH",
	kmsg.JoinGroup:              memberErrors + "REBALANCE_IN_PROGRESS INCONSISTENT_GROUP_PROTOCOL INVALID_SESSION_TIMEOUT GROUP_MAX_SIZE_REACHED",
	kmsg.SyncGroup:              generationErrors,
	kmsg.Heartbeat:              generationErrors,
	kmsg.LeaveGroup:             memberErrors,
	kmsg.ConsumerGroupHeartbeat: heartbeatErrors + "UNRELEASED_INSTANCE_ID FENCED_INSTANCE_ID UNSUPPORTED_ASSIGNOR",
	kmsg.ShareGroupHeartbeat:    heartbeatErrors,
	kmsg.StreamsGroupHeartbeat:  heartbeatErrors,
	kmsg.ShareFetch:             shareErrors + "SHARE_SESSION_LIMIT_REACHED",
	kmsg.ShareAcknowledge:       shareErrors,
	kmsg.InitProducerID:         transactionErrors + "INVALID_TRANSACTION_TIMEOUT CLUSTER_AUTHORIZATION_FAILED",
	kmsg.AddPartitionsToTxn:     transactionErrors + topicErrors,
	kmsg.AddOffsetsToTxn:        transactionErrors + "GROUP_AUTHORIZATION_FAILED",
	kmsg.TxnOffsetCommit:        commitErrors + producerErrors,
	kmsg.EndTxn:                 transactionErrors,
	kmsg.CreateTopics:           controllerErrors + "TOPIC_ALREADY_EXISTS INVALID_REPLICATION_FACTOR INVALID_PARTITIONS INVALID_CONFIG POLICY_VIOLATION",
	kmsg.CreatePartitions:       controllerErrors + "UNKNOWN_TOPIC_OR_PARTITION INVALID_PARTITIONS",
	kmsg.DeleteTopics:           controllerErrors + "UNKNOWN_TOPIC_OR_PARTITION TOPIC_DELETION_DISABLED",
	kmsg.DescribeGroups:         groupErrors,
}

func lookupAPI(name string) (kmsg.Key, error) {
	for key := range kmsg.Key(kmsg.MaxKey + 1) {
		if _, served := wire.Served(key.Int16()); served && strings.EqualFold(key.Name(), name) {
			return key, nil
		}
	}
	return 0, fmt.Errorf("unknown API %q, want a name such as Produce, Fetch or OffsetCommit", name)
}

func errorNames(key kmsg.Key) []string {
	return slices.Sorted(strings.FieldsSeq(apiErrors[key] + " UNKNOWN_SERVER_ERROR"))
}

func lookupError(key kmsg.Key, name string) (*kerr.Error, error) {
	allowed := errorNames(key)
	switch found := errorByName(name); {
	case apiErrors[key] == "":
		return nil, fmt.Errorf("no error can be injected into %s; use delay or lose-response", key.Name())
	case found == nil:
		return nil, fmt.Errorf("unknown error %q, want one of %s", name, strings.Join(allowed, ", "))
	case !slices.ContainsFunc(allowed, func(name string) bool { return errorByName(name) == found }):
		return nil, fmt.Errorf("%s cannot be made to return %s, only %s", key.Name(), name, strings.Join(allowed, ", "))
	default:
		return found, nil
	}
}

// errorByName returns nil for an unknown name.
func errorByName(name string) *kerr.Error {
	const maxCode = 255
	if strings.EqualFold(name, "NOT_LEADER_OR_FOLLOWER") { // kerr has its former name
		return kerr.NotLeaderForPartition
	}
	for code := int16(-1); code <= maxCode; code++ {
		if err := kerr.TypedErrorForCode(code); err != nil && strings.EqualFold(err.Message, name) {
			return err
		}
	}
	return nil
}
