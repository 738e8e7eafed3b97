package kafka

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// ReadCommitted is the isolation level that hides open and aborted transactions.
const ReadCommitted = 1

// LogStart returns the log start offset of a Fetch response, if its version has one.
func LogStart(version int16, offset int64) history.Offset {
	const firstVersionWithLogStart = 5
	if version < firstVersionWithLogStart {
		return history.NoOffset
	}
	return history.Offset(offset)
}

// OffsetFetchRequest returns the request for a group's committed offset of a partition.
func OffsetFetchRequest(groupID string, p history.Partition) *kmsg.OffsetFetchRequest {
	partitions := []int32{p.Index}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group = groupID
	req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: p.Topic, Partitions: partitions}}
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = groupID
	group.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: p.Topic, Partitions: partitions}}
	req.Groups = append(req.Groups, group)
	return req
}

// DecodeOffsetFetch returns the committed offset, its metadata string and the error code of an OffsetFetch
// response. ok is false if the response is not about exactly one partition.
func DecodeOffsetFetch(r *kmsg.OffsetFetchResponse) (offset int64, metadata string, code int16, ok bool) {
	const firstBatchedVersion = 8
	if r.Version < firstBatchedVersion {
		if r.ErrorCode != 0 {
			return 0, "", r.ErrorCode, true
		}
		if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			return 0, "", 0, false
		}
		p := &r.Topics[0].Partitions[0]
		return p.Offset, orEmpty(p.Metadata), p.ErrorCode, true
	}
	if len(r.Groups) != 1 {
		return 0, "", 0, false
	}
	g := &r.Groups[0]
	if g.ErrorCode != 0 {
		return 0, "", g.ErrorCode, true
	}
	if len(g.Topics) != 1 || len(g.Topics[0].Partitions) != 1 {
		return 0, "", 0, false
	}
	p := &g.Topics[0].Partitions[0]
	return p.Offset, orEmpty(p.Metadata), p.ErrorCode, true
}

// DeleteCommittedRequest returns the request that deletes an offset or a group.
func DeleteCommittedRequest(op workloads.DeleteCommitted) kmsg.Request {
	if op.Whole {
		return &kmsg.DeleteGroupsRequest{Groups: []string{op.Group}}
	}
	partitions := []kmsg.OffsetDeleteRequestTopicPartition{{Partition: op.Partition.Index}}
	topics := []kmsg.OffsetDeleteRequestTopic{{Topic: op.Partition.Topic, Partitions: partitions}}
	return &kmsg.OffsetDeleteRequest{Group: op.Group, Topics: topics}
}

// The special timestamps of ListOffsets: the log end, the log start, and the first record with
// the greatest timestamp.
const (
	LatestTimestamp   = -1
	EarliestTimestamp = -2
	MaxTimestamp      = -3
)

// The special timestamps for tiered topics: the start of the leader's local log, the last uploaded offset, and the
// first that is not uploaded.
const (
	EarliestLocalTimestamp   = -4
	LatestTieredTimestamp    = -5
	EarliestPendingTimestamp = -6
)

// ListOffsetsRequest returns a ListOffsets request for one partition. epoch may be -1.
func ListOffsetsRequest(p history.Partition, timestamp record.Timestamp, epoch int32) *kmsg.ListOffsetsRequest {
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition = p.Index
	part.Timestamp = int64(timestamp)
	part.CurrentLeaderEpoch = epoch
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic, topic.Partitions = p.Topic, append(topic.Partitions, part)
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID, req.Topics = -1, append(req.Topics, topic)
	return req
}

// DescribeQuorumRequest returns the request that describes the metadata quorum.
func DescribeQuorumRequest() kmsg.Request {
	partitions := []kmsg.DescribeQuorumRequestTopicPartition{{Partition: 0}}
	topics := []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: partitions}}
	return &kmsg.DescribeQuorumRequest{Topics: topics}
}

// ProduceRequest returns a request that appends a batch with acks=all.
func ProduceRequest(p history.Partition, batch record.Batch, timeout time.Duration) *kmsg.ProduceRequest {
	partitions := []kmsg.ProduceRequestTopicPartition{{Partition: p.Index, Records: batch}}
	return &kmsg.ProduceRequest{
		Acks: -1, TimeoutMillis: int32(timeout.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{Topic: p.Topic, Partitions: partitions}},
	}
}

// FetchRequest returns a consumer's request for one partition. It opens no session and does not wait.
func FetchRequest(p history.Partition, from record.Offset, maxBytes int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = 1 << 20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.Topic, Partitions: []kmsg.FetchRequestTopicPartition{FetchEntry(p.Index, from, maxBytes)}}}
	return req
}

// FetchEntry returns one partition of a Fetch request.
func FetchEntry(index int32, from record.Offset, maxBytes int32) kmsg.FetchRequestTopicPartition {
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = index, int64(from), maxBytes
	return part
}

// OffsetCommitRequest returns a request that commits one offset without a member.
func OffsetCommitRequest(group string, p history.Partition, offset int64, metadata string) *kmsg.OffsetCommitRequest {
	part := kmsg.NewOffsetCommitRequestTopicPartition()
	part.Partition, part.Offset, part.Metadata = p.Index, offset, &metadata
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = group
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: p.Topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{part}}}
	return req
}

// DeleteRecordsRequest returns a request that deletes the records below an offset.
func DeleteRecordsRequest(p history.Partition, below record.Offset, timeout time.Duration) *kmsg.DeleteRecordsRequest {
	partitions := []kmsg.DeleteRecordsRequestTopicPartition{{Partition: p.Index, Offset: int64(below)}}
	return &kmsg.DeleteRecordsRequest{
		TimeoutMillis: int32(timeout.Milliseconds()),
		Topics:        []kmsg.DeleteRecordsRequestTopic{{Topic: p.Topic, Partitions: partitions}},
	}
}

// DeleteTopicRequest returns a request that deletes a topic by name, in any version.
func DeleteTopicRequest(name string) *kmsg.DeleteTopicsRequest {
	return &kmsg.DeleteTopicsRequest{TimeoutMillis: 5000, TopicNames: []string{name}, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}}
}

// InitProducerIDRequest returns the request of a new idempotent producer.
func InitProducerIDRequest() *kmsg.InitProducerIDRequest {
	return &kmsg.InitProducerIDRequest{TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}
}

// CreateACLsRequest returns a request that creates ACLs.
func CreateACLsRequest(acls ...metadata.ACL) kmsg.Request {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, acl := range acls {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: acl.Resource, ResourceName: acl.Name, ResourcePatternType: acl.Pattern,
			Principal: acl.Principal, Host: acl.Host, Operation: acl.Operation, PermissionType: acl.Permission,
		})
	}
	return req
}

// AlterConfigsRequest returns a request that sets some settings of a resource.
func AlterConfigsRequest(resourceType kmsg.ConfigResourceType, resourceName string, configs map[string]string) kmsg.Request {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: resourceType, ResourceName: resourceName}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: new(configs[name])})
	}
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
}

// ReassignRequest returns a request that moves a partition to nodes, which are numbered from 0. Without any, it
// cancels the partition's reassignment.
func ReassignRequest(p history.Partition, nodes []int, timeout time.Duration) *kmsg.AlterPartitionAssignmentsRequest {
	partitions := []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: p.Index}}
	for _, node := range nodes {
		partitions[0].Replicas = append(partitions[0].Replicas, int32(node+1))
	}
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = int32(timeout.Milliseconds())
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: p.Topic, Partitions: partitions}}
	return req
}

// ProducedPartition returns the partition of a Produce response, or nil unless there is exactly one.
func ProducedPartition(resp kmsg.Response) *kmsg.ProduceResponseTopicPartition {
	if r, ok := resp.(*kmsg.ProduceResponse); ok && len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 {
		return &r.Topics[0].Partitions[0]
	}
	return nil
}

// FetchedPartition returns the partition of a Fetch response, or nil unless there is exactly one.
func FetchedPartition(resp kmsg.Response) *kmsg.FetchResponseTopicPartition {
	if r, ok := resp.(*kmsg.FetchResponse); ok && len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 {
		return &r.Topics[0].Partitions[0]
	}
	return nil
}

// CommitAllRequest returns the request that commits an offset for each partition of a topic, without membership.
func CommitAllRequest[T ~int64](group, topic string, offsets []T) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Topics = group, []kmsg.OffsetCommitRequestTopic{{Topic: topic}}
	for i, offset := range offsets {
		part := kmsg.NewOffsetCommitRequestTopicPartition()
		part.Partition, part.Offset = int32(i), int64(offset)
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, part)
	}
	return req
}

// The types of election.
const Preferred, Unclean = 0, 1

// ElectRequest returns the ElectLeaders request for one partition.
func ElectRequest(p history.Partition, kind int8, timeout time.Duration) *kmsg.ElectLeadersRequest {
	topics := []kmsg.ElectLeadersRequestTopic{{Topic: p.Topic, Partitions: []int32{p.Index}}}
	return &kmsg.ElectLeadersRequest{ElectionType: kind, TimeoutMillis: int32(timeout.Milliseconds()), Topics: topics}
}

// GrowRequest returns the CreatePartitions request that raises a topic's number of partitions to count.
func GrowRequest(topic string, count int32, timeout time.Duration) *kmsg.CreatePartitionsRequest {
	topics := []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: count}}
	return &kmsg.CreatePartitionsRequest{TimeoutMillis: int32(timeout.Milliseconds()), Topics: topics}
}

// AutoCreateRequest returns the Metadata request for one topic, which creates it if necessary.
func AutoCreateRequest(topic string) *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
}

// SetConfigRequest returns the request that sets one config, or deletes it if the value is empty.
func SetConfigRequest(kind kmsg.ConfigResourceType, resource, name, value string) *kmsg.IncrementalAlterConfigsRequest {
	req := AlterConfigsRequest(kind, resource, map[string]string{name: value}).(*kmsg.IncrementalAlterConfigsRequest)
	if change := &req.Resources[0].Configs[0]; value == "" {
		change.Op, change.Value = kmsg.IncrementalAlterConfigOpDelete, nil
	}
	return req
}
