package share

import (
	"bytes"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/listeners"
)

type (
	currentLeader = kmsg.ShareFetchResponseTopicPartitionCurrentLeader
	nodeEndpoint  = kmsg.ShareFetchResponseNodeEndpoint
)

// fetchResponse builds a ShareFetch response from the request's results, one for each partition. The records are not
// copied: resp.Regions locates them in the log files, in the order of the partitions.
func (m *Manager) fetchResponse(r *request) *wire.ShareFetchResponse {
	resp := &wire.ShareFetchResponse{}
	resp.Version = r.version
	resp.AcquisitionLockTimeoutMillis = int32(m.groupConfig(r.group).lockDuration.Milliseconds())
	for _, res := range sortByTopic(r.results) {
		if n := len(resp.Topics); n == 0 || resp.Topics[n-1].TopicID != res.log.Topic {
			resp.Topics = append(resp.Topics, kmsg.ShareFetchResponseTopic{TopicID: res.log.Topic})
		}
		t := &resp.Topics[len(resp.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.ShareFetchResponseTopicPartition{
			Partition: res.log.Partition, ErrorCode: wire.Code(res.fetchErr), ErrorMessage: wire.Message(res.fetchErr),
			AcknowledgeErrorCode: wire.Code(res.ackErr), AcknowledgeErrorMessage: wire.Message(res.ackErr),
			CurrentLeader: m.leaderHint(r, res, &resp.NodeEndpoints), AcquiredRecords: res.ranges,
		})
		resp.Regions = append(resp.Regions, res.region)
	}
	return resp
}

func (m *Manager) acknowledgeResponse(r *request) *kmsg.ShareAcknowledgeResponse {
	resp := &kmsg.ShareAcknowledgeResponse{Version: r.version}
	resp.AcquisitionLockTimeoutMillis = int32(m.groupConfig(r.group).lockDuration.Milliseconds())
	var endpoints []nodeEndpoint
	for _, res := range sortByTopic(r.results) {
		if n := len(resp.Topics); n == 0 || resp.Topics[n-1].TopicID != res.log.Topic {
			resp.Topics = append(resp.Topics, kmsg.ShareAcknowledgeResponseTopic{TopicID: res.log.Topic})
		}
		t := &resp.Topics[len(resp.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.ShareAcknowledgeResponseTopicPartition{
			Partition: res.log.Partition, ErrorCode: wire.Code(res.ackErr), ErrorMessage: wire.Message(res.ackErr),
			CurrentLeader: kmsg.ShareAcknowledgeResponseTopicPartitionCurrentLeader(m.leaderHint(r, res, &endpoints)),
		})
	}
	for _, e := range endpoints {
		resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint(e))
	}
	return resp
}

func sortByTopic(results []*result) []*result {
	slices.SortStableFunc(results, func(a, b *result) int { return bytes.Compare(a.log.Topic[:], b.log.Topic[:]) })
	return results
}

// leaderHint returns the partition's leader if res says that it is not this broker, and adds the leader's address
// to endpoints (KIP-951).
func (m *Manager) leaderHint(r *request, res *result, endpoints *[]nodeEndpoint) currentLeader {
	if !errors.Is(res.fetchErr, replica.ErrNotLeader) && !errors.Is(res.ackErr, replica.ErrNotLeader) {
		return currentLeader{} // as in Kafka
	}
	state, ok := m.image.Partition(res.log.Topic, res.log.Partition)
	if !ok || state.Leader == metadata.NoNode || state.Leader == m.cfg.Self {
		return currentLeader{LeaderID: -1, LeaderEpoch: -1}
	}
	b, registered := m.image.Broker(state.Leader)
	if registered && !slices.ContainsFunc(*endpoints, func(e nodeEndpoint) bool { return e.NodeID == int32(b.Node) }) {
		if host, port, ok := listeners.Resolve(m.image, m.cfg.Self, r.client.Listener, b.Node, b.Host, b.Port); ok {
			e := nodeEndpoint{NodeID: int32(b.Node), Host: host, Port: port}
			if b.Rack != "" {
				e.Rack = new(b.Rack)
			}
			*endpoints = append(*endpoints, e)
		}
	}
	return currentLeader{LeaderID: int32(state.Leader), LeaderEpoch: int32(state.LeaderEpoch)}
}
