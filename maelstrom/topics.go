package maelstrom

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// findLeaders returns the leader of each topic that has one. It creates unknown topics, even for a read: a
// broker's metadata may be stale, and only the controller knows that a topic does not exist. An error matches
// errUnavailable or errRejected.
func (s *service) findLeaders(ctx context.Context, topics []string) (map[string]metadata.NodeID, error) {
	for {
		resp, err := s.fetchMetadata(ctx, topics)
		if err != nil {
			return nil, err
		}
		leaders, missing, err := leadersIn(resp, topics)
		if err != nil || len(missing) == 0 {
			return leaders, err
		}
		// Once a broker responds to CreateTopics, its metadata has the topics, new or not.
		if err := s.createTopics(ctx, missing, s.assignReplicas(resp)); err != nil {
			return nil, err
		}
		if s.cluster.commit == commitSwitch {
			s.switchCommit(ctx, missing[0])
		}
	}
}

// switchCommit sets the pawl.commit of all topics, to a value that alternates as Maelstrom's numbered keys are created.
// A failure only postpones the switch.
func (s *service) switchCommit(ctx context.Context, newTopic string) {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	value := []string{"quorum", "isr"}[newTopic[len(newTopic)-1]%2]
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: metadata.CommitConfig, Value: &value}},
	}}
	sendRequest[*kmsg.IncrementalAlterConfigsResponse](ctx, s, anyBroker, req)
}

// findLeader is like findLeaders for one topic, which must have a leader.
func (s *service) findLeader(ctx context.Context, topic string) (metadata.NodeID, error) {
	leaders, err := s.findLeaders(ctx, []string{topic})
	if err != nil {
		return metadata.NoNode, err
	}
	leader, ok := leaders[topic]
	if !ok {
		return metadata.NoNode, fmt.Errorf("%w: %s has no leader", errUnavailable, topic)
	}
	return leader, nil
}

func (s *service) fetchMetadata(ctx context.Context, topics []string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	for i := range topics {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &topics[i]
		req.Topics = append(req.Topics, t)
	}
	resp, err := sendRequest[*kmsg.MetadataResponse](ctx, s, anyBroker, req)
	if err != nil {
		return nil, fmt.Errorf("%w: metadata: %v", errUnavailable, err)
	}
	return resp, nil
}

func leadersIn(resp *kmsg.MetadataResponse, topics []string) (leaders map[string]metadata.NodeID, missing []string, err error) {
	leaders = map[string]metadata.NodeID{}
	for _, t := range resp.Topics {
		err := kerr.ErrorForCode(t.ErrorCode)
		switch {
		case t.Topic == nil || !slices.Contains(topics, *t.Topic):
			return nil, nil, fmt.Errorf("%w: metadata for a topic that was not requested", errUnavailable)
		case err == kerr.UnknownTopicOrPartition:
			missing = append(missing, *t.Topic)
		case err == nil && len(t.Partitions) == 1 && t.Partitions[0].Leader >= 0:
			leaders[*t.Topic] = metadata.NodeID(t.Partitions[0].Leader)
		}
	}
	return leaders, missing, nil
}

// assignReplicas returns the replicas of a new topic, or nil to let the controller choose. While a broker is
// fenced, the network may be partially partitioned, and only the controller is known to reach every unfenced
// broker. So it leads: another leader's first write could have to wait for the ISR to shrink.
func (s *service) assignReplicas(resp *kmsg.MetadataResponse) []int32 {
	// With more nodes than replicas, the followers must be chosen too, which the controller does better.
	nodes := s.cluster.nodes
	if len(resp.Brokers) == len(nodes) || resp.ControllerID < 0 || s.cluster.replicationFactor() < len(nodes) {
		return nil
	}
	replicas := []int32{resp.ControllerID}
	for _, m := range nodes {
		if int32(m.id) != resp.ControllerID {
			replicas = append(replicas, int32(m.id))
		}
	}
	return replicas
}

// createTopics creates topics with one partition, unless they exist. An error matches
// errUnavailable or errRejected.
func (s *service) createTopics(ctx context.Context, topics []string, replicas []int32) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = int32(s.attemptTimeout.Milliseconds())
	for _, topic := range topics {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = topic, 1, -1
		if replicas != nil {
			t.NumPartitions = -1
			t.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := sendRequest[*kmsg.CreateTopicsResponse](ctx, s, anyBroker, req)
	if err != nil {
		return fmt.Errorf("%w: create: %v", errUnavailable, err)
	}
	for _, t := range resp.Topics {
		err := kerr.ErrorForCode(t.ErrorCode)
		switch {
		case err == nil || err == kerr.TopicAlreadyExists:
		case slices.Contains(permanentCodes, err):
			return fmt.Errorf("%w: create %s: %w", errRejected, t.Topic, err)
		default:
			return fmt.Errorf("%w: create %s: %w", errUnavailable, t.Topic, err)
		}
	}
	return nil
}
