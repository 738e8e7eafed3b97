package controller

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// FindCoordinator
//
// Behavior:
//   - The coordinator of a group is who leads its partition of __consumer_offsets, which
//     is created when somebody asks for a coordinator for the first time.
//   - While that cannot be had or nobody leads: COORDINATOR_NOT_AVAILABLE.
//   - Of transactions, which there are none of: UNSUPPORTED_VERSION, an error that does
//     not pass. Of anything else: INVALID_REQUEST.
//
// Versions:
//   - v4 takes many keys (KIP-699).

// Types of keys.
const (
	groupKey       = 0
	transactionKey = 1
)

// FindCoordinator answers a FindCoordinator request. create says that the topic that
// decides is not there, and is to be created first.
func (v *View) FindCoordinator(req *kmsg.FindCoordinatorRequest) (resp *kmsg.FindCoordinatorResponse, create bool) {
	resp = req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	if _, ok := v.Image.Topic(metadata.ConsumerOffsets); !ok && req.CoordinatorType == groupKey {
		create = true
	}
	if req.Version < 4 {
		b, err := v.coordinator(req.CoordinatorType, req.CoordinatorKey)
		resp.ErrorCode, resp.ErrorMessage = wire.Code(err), wire.Message(err)
		resp.NodeID, resp.Host, resp.Port = v.placeOf(b)
		return resp, create
	}
	resp.Coordinators = []kmsg.FindCoordinatorResponseCoordinator{}
	for _, key := range req.CoordinatorKeys {
		b, err := v.coordinator(req.CoordinatorType, key)
		c := kmsg.NewFindCoordinatorResponseCoordinator()
		c.Key, c.ErrorCode, c.ErrorMessage = key, wire.Code(err), wire.Message(err)
		c.NodeID, c.Host, c.Port = v.placeOf(b)
		resp.Coordinators = append(resp.Coordinators, c)
	}
	return resp, create
}

func (v *View) placeOf(b *metadata.Broker) (node int32, host string, port int32) {
	if b == nil {
		return -1, "", -1
	}
	host, port = v.address(b)
	return int32(b.Node), host, port
}

func (v *View) coordinator(kind int8, key string) (*metadata.Broker, error) {
	switch kind {
	case groupKey:
	case transactionKey:
		return nil, fmt.Errorf("%w: transactions are not supported", wire.ErrUnsupportedVersion)
	default:
		return nil, fmt.Errorf("%w: unknown coordinator type %d", metadata.ErrInvalidRequest, kind)
	}
	t, ok := v.Image.Topic(metadata.ConsumerOffsets)
	if !ok {
		return nil, fmt.Errorf("%w: topic %s does not exist yet", wire.ErrCoordinatorNotAvailable, metadata.ConsumerOffsets)
	}
	index := metadata.GroupPartition(key, t.Partitions)
	p, ok := v.Image.Partition(t.ID, index)
	if !ok || v.leader(p) == metadata.NoNode {
		return nil, fmt.Errorf("%w: %s-%d has no leader", wire.ErrCoordinatorNotAvailable, metadata.ConsumerOffsets, index)
	}
	b, _ := v.Image.Broker(p.Leader)
	return b, nil
}

// GroupTopic is the request by which a broker has the topic of groups and committed
// offsets created. nodes is how many the cluster has at least, whoever is registered by
// now: no more replicas are asked for.
func GroupTopic(cfg metadata.BrokerConfig, nodes int) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version = 7
	t := kmsg.NewCreateTopicsRequestTopic()
	w := internalTopic(metadata.ConsumerOffsets, cfg, nodes)
	t.Topic, t.NumPartitions, t.ReplicationFactor = w.name, w.partitions, w.replicas
	for _, c := range w.configs {
		tc := kmsg.NewCreateTopicsRequestTopicConfig()
		tc.Name, tc.Value = c.Name, kmsg.StringPtr(c.Value)
		t.Configs = append(t.Configs, tc)
	}
	req.Topics = append(req.Topics, t)
	return req
}
