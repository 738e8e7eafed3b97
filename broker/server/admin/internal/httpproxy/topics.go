package httpproxy

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file has the endpoints that describe brokers, topics and partitions.

func listBrokers(r *request) (any, error) {
	client, release, err := r.caller.Client()
	if err != nil {
		return nil, err
	}
	defer release()
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(r.ctx, client.SeedBrokers()[0])
	if err != nil {
		return nil, err
	}
	ids := []int32{}
	for _, b := range resp.Brokers {
		ids = append(ids, b.NodeID)
	}
	slices.Sort(ids)
	return map[string][]int32{"brokers": ids}, nil
}

func listTopics(r *request) (any, error) {
	names := []string{}
	for topic := range r.image().Topics() {
		if !metadata.IsInternal(topic.Name) && r.caller.Allowed(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, topic.Name) {
			names = append(names, topic.Name)
		}
	}
	slices.Sort(names)
	return names, nil
}

type topicInfo struct {
	Name       string             `json:"name"`
	Configs    map[string]*string `json:"configs"`
	Partitions []partitionInfo    `json:"partitions"`
}

type partitionInfo struct {
	Partition int32           `json:"partition"`
	Leader    metadata.NodeID `json:"leader"`
	Replicas  []replicaInfo   `json:"replicas"`
}

type replicaInfo struct {
	Broker metadata.NodeID `json:"broker"`
	Leader bool            `json:"leader"`
	InSync bool            `json:"in_sync"`
}

func getTopic(r *request) (any, error) {
	topic, err := r.topic(r.http.PathValue("topic"), kmsg.ACLOperationDescribe)
	if err != nil {
		return nil, err
	}
	configs, err := r.topicConfigs(topic.Name)
	return topicInfo{Name: topic.Name, Configs: configs, Partitions: r.describePartitions(topic)}, err
}

// topicConfigs returns none to a caller without DESCRIBE_CONFIGS.
func (r *request) topicConfigs(topic string) (map[string]*string, error) {
	configs := map[string]*string{}
	if !r.caller.Allowed(kmsg.ACLOperationDescribeConfigs, kmsg.ACLResourceTypeTopic, topic) {
		return configs, nil
	}
	client, release, err := r.caller.Client()
	if err != nil {
		return nil, err
	}
	defer release()
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic,
		ResourceName: topic,
	}}}
	resp, err := req.RequestWith(r.ctx, client.SeedBrokers()[0])
	if err != nil {
		return nil, err
	}
	for _, resource := range resp.Resources {
		if err := kerr.ErrorForCode(resource.ErrorCode); err != nil {
			return nil, err
		}
		for _, c := range resource.Configs {
			configs[c.Name] = c.Value
		}
	}
	return configs, nil
}

func listPartitions(r *request) (any, error) {
	topic, err := r.topic(r.http.PathValue("topic"), kmsg.ACLOperationDescribe)
	if err != nil {
		return nil, err
	}
	return r.describePartitions(topic), nil
}

func getPartition(r *request) (any, error) {
	_, partition, err := r.authorizedPathPartition(kmsg.ACLOperationDescribe)
	if err != nil {
		return nil, err
	}
	return describePartition(partition), nil
}

func (p *Proxy) describePartitions(topic *metadata.Topic) []partitionInfo {
	all := []partitionInfo{}
	for partition := range p.image().Partitions(topic.ID) {
		all = append(all, describePartition(partition))
	}
	return all
}

func describePartition(p *metadata.Partition) partitionInfo {
	info := partitionInfo{Partition: p.Index, Leader: p.Leader}
	for _, node := range p.Replicas {
		info.Replicas = append(info.Replicas, replicaInfo{Broker: node, Leader: node == p.Leader, InSync: slices.Contains(p.ISR, node)})
	}
	return info
}

func getOffsets(r *request) (any, error) {
	tp, _, err := r.authorizedPathPartition(kmsg.ACLOperationDescribe)
	if err != nil {
		return nil, err
	}
	client, release, err := r.caller.Client()
	if err != nil {
		return nil, err
	}
	defer release()
	start, err := listOffsets(r.ctx, client, []topicPartition{tp}, kclient.OffsetQuery{Timestamp: kclient.Earliest})
	if err != nil {
		return nil, err
	}
	end, err := listOffsets(r.ctx, client, []topicPartition{tp}, kclient.OffsetQuery{Timestamp: kclient.Latest})
	return map[string]int64{"beginning_offset": start[tp], "end_offset": end[tp]}, err
}
