package controller

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Metadata
//
// Behavior:
//   - A request for all topics lists them sorted by name. Otherwise topics are in
//     request order, without duplicates.
//   - An invalid name gets INVALID_TOPIC_EXCEPTION, an unknown name
//     UNKNOWN_TOPIC_OR_PARTITION, and an unknown id UNKNOWN_TOPIC_ID.
//   - An unknown topic is auto-created if auto.create.topics.enable is set and the
//     request allows it.
//   - Fenced brokers are not listed, except by View.ListsFenced. A broker in controlled shutdown is.
//   - A partition whose leader is not listed is reported without a leader and with
//     LEADER_NOT_AVAILABLE, because clients loop on a leader that they cannot find.
//     From v6 the error is LISTENER_NOT_FOUND if the leader only lacks the client's
//     listener.
//   - Replicas on fenced or unregistered brokers are offline.
//   - Authorized operations are reported on request.
//
// Versions:
//   - In v0 an empty list means all topics. From v1 null means all, and an empty
//     list means none.
//   - v0 omits offline replicas, and gives their partition REPLICA_NOT_AVAILABLE.
//   - v0-v3 have no AllowAutoTopicCreation field, and always allow auto-creation.
//   - v10 adds topic ids to the response, v12 to the request (KIP-516).
//   - v13 adds a top-level error that makes clients rebootstrap (KIP-1102).
//     Metadata never asks for that.

// Metadata handles a Metadata request. toCreate lists the missing topics that may be
// auto-created; they have an error in resp. The caller creates them and calls Metadata again
// with the topics that the controller has rejected. Each Refusal is such a topic and its error, which then
// appears in the response.
func (v *View) Metadata(req *kmsg.MetadataRequest, rejected []Refusal) (resp *kmsg.MetadataResponse, toCreate []string) {
	if err := wire.ValidateMetadata(req); err != nil {
		return wire.ErrorResponse(req, err).(*kmsg.MetadataResponse), nil
	}
	resp = kmsg.NewPtrMetadataResponse()
	resp.Version = req.Version
	resp.ClusterID = &v.ClusterID
	resp.ControllerID = v.listedController()
	resp.AuthorizedOperations = operationsNotRequested
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = clusterOperations
	}
	resp.Brokers = v.metadataBrokers()

	operations := int32(operationsNotRequested)
	if req.IncludeTopicAuthorizedOperations {
		operations = topicOperations
	}
	allTopics := req.Topics == nil || (req.Version == 0 && len(req.Topics) == 0)
	if allTopics {
		for t := range v.Image.Topics() {
			resp.Topics = append(resp.Topics, v.metadataTopic(t, operations, req))
		}
		return resp, nil
	}

	autoCreate := v.Config.AutoCreateTopics() && (req.Version < 4 || req.AllowAutoTopicCreation)
	refusals := map[string]error{}
	for _, r := range rejected {
		refusals[r.Name] = r.Err
	}
	seen := map[metadataKey]bool{}
	for i := range req.Topics {
		key := metadataKeyOf(&req.Topics[i])
		if seen[key] {
			continue
		}
		seen[key] = true
		t, err := v.findTopic(key)
		if err == nil {
			resp.Topics = append(resp.Topics, v.metadataTopic(t, operations, req))
			continue
		}
		// The topic is missing. Report why its creation failed if it has been tried, and otherwise ask the
		// caller to create it.
		if reason := refusals[key.name]; reason != nil && key.byName {
			err = reason
		} else if autoCreate && key.byName && metadata.ValidateTopicName(key.name) == nil {
			toCreate = append(toCreate, key.name)
		}
		resp.Topics = append(resp.Topics, missingMetadataTopic(key, operations, err))
	}
	return resp, toCreate
}

// metadataBrokers lists the brokers that the client can use.
func (v *View) metadataBrokers() (brokers []kmsg.MetadataResponseBroker) {
	for b := range v.Image.Brokers() {
		isListed := !b.Fenced || v.ListsFenced != nil && v.ListsFenced(b.Node)
		if !isListed || v.Image.DedicatedController(b.Node) || !v.hasListener(b.Node) {
			continue
		}
		broker := kmsg.NewMetadataResponseBroker()
		broker.NodeID = int32(b.Node)
		broker.Host, broker.Port = v.address(b)
		broker.Rack = rackOrNull(b)
		brokers = append(brokers, broker)
	}
	return brokers
}

// missingMetadataTopic returns the response entry of a requested topic that does not exist.
func missingMetadataTopic(key metadataKey, operations int32, err error) kmsg.MetadataResponseTopic {
	topic := kmsg.NewMetadataResponseTopic()
	topic.AuthorizedOperations = operationsNotRequested
	topic.ErrorCode, topic.TopicID = wire.Code(err), key.id
	if key.byName {
		topic.Topic, topic.AuthorizedOperations = &key.name, operations
		topic.IsInternal = metadata.IsInternal(key.name)
	}
	return topic
}

// metadataKey identifies a requested topic: by id if the request gives one, otherwise by name.
type metadataKey struct {
	byName bool
	name   string
	id     metadata.TopicID
}

func metadataKeyOf(t *kmsg.MetadataRequestTopic) metadataKey {
	if t.TopicID != [16]byte{} || t.Topic == nil {
		return metadataKey{id: t.TopicID}
	}
	return metadataKey{byName: true, name: *t.Topic}
}

func (v *View) findTopic(key metadataKey) (*metadata.Topic, error) {
	if !key.byName {
		if t, ok := v.Image.LiveTopicByID(key.id); ok {
			return t, nil
		}
		return nil, fmt.Errorf("%w: %s", metadata.ErrUnknownTopicID, key.id)
	}
	if err := metadata.ValidateTopicName(key.name); err != nil {
		return nil, err
	}
	if t, ok := v.Image.Topic(key.name); ok {
		return t, nil
	}
	return nil, fmt.Errorf("%w: %s", metadata.ErrUnknownTopic, key.name)
}

// metadataTopic returns the response entry of an existing topic. operations is the bit set of authorized
// operations to report.
func (v *View) metadataTopic(t *metadata.Topic, operations int32, req *kmsg.MetadataRequest) kmsg.MetadataResponseTopic {
	topic := kmsg.NewMetadataResponseTopic()
	topic.Topic, topic.TopicID = &t.Name, t.ID
	topic.IsInternal = metadata.IsInternal(t.Name)
	topic.AuthorizedOperations = operations
	if t.Mirror.ReadOnly() && linkwire.HasOwned(&req.UnknownTags) {
		linkwire.SetOwned(&topic.UnknownTags)
	}
	if t.FollowsSize && backupwire.TargetReplicas.In(&req.UnknownTags) {
		backupwire.FollowsSize.Set(&topic.UnknownTags)
	}
	topic.Partitions = make([]kmsg.MetadataResponseTopicPartition, 0, t.Partitions)
	var ids []int32 // the lists of the partitions share its arrays
	list := func(nodes []metadata.NodeID) []int32 {
		if ids == nil || cap(ids) < len(nodes) {
			ids = make([]int32, 0, 2*len(nodes)*int(t.Partitions))
		}
		for _, n := range nodes {
			ids = append(ids, int32(n))
		}
		filled := slices.Clip(ids)
		ids = ids[len(ids):]
		return filled
	}
	for p := range v.Image.Partitions(t.ID) {
		partition := kmsg.NewMetadataResponseTopicPartition()
		partition.Partition = p.Index
		partition.Leader, partition.LeaderEpoch = int32(v.listedLeader(p)), int32(p.LeaderEpoch)
		partition.Replicas, partition.ISR = list(p.Replicas), list(p.ISR)
		if p.Reassigning() && backupwire.TargetReplicas.In(&req.UnknownTags) {
			partition.Replicas = toInt32s(targetReplicas(p))
		}
		offline := v.offlineReplicas(p)
		partition.OfflineReplicas = toInt32s(offline)
		if req.Version == 0 && len(offline) > 0 {
			partition.Replicas, partition.ISR = toInt32s(without(p.Replicas, offline)), toInt32s(without(p.ISR, offline))
			partition.ErrorCode = wire.Code(metadata.ErrReplicaNotAvailable)
		}
		// The leader is -1 also for a leader that the response does not list. If that leader is alive,
		// the client's listener has no usable address for it.
		if partition.Leader < 0 {
			partition.ErrorCode = wire.Code(metadata.ErrLeaderNotAvailable)
			if req.Version >= 6 && v.isUnfenced(p.Leader) && !v.hasListener(p.Leader) {
				partition.ErrorCode = kerr.ListenerNotFound.Code
			}
		}
		topic.Partitions = append(topic.Partitions, partition)
	}
	return topic
}
