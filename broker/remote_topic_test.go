package broker_test

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/broker/wire"
)

func remoteTopicRequest(topic storeclaim.Topic) *kmsg.CreateTopicsRequest {
	req := newTopics(1, "recovered")
	t := &req.Topics[0]
	t.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "remote.storage.enable", Value: new("true")}}
	wire.SetTagBytes(&t.UnknownTags, wire.TagRemoteTopic, (&storeclaim.Catalog{Topics: []storeclaim.Topic{topic}}).Encode())
	wire.SetTag(&t.UnknownTags, wire.TagStoreID, 1)
	return req
}

func TestRemoteTopicIsValidated(t *testing.T) {
	h := newTieredHost(t)
	id, valid := [16]byte{9}, []storeclaim.Partition{{Start: 7}}
	for _, topic := range []storeclaim.Topic{
		{ID: id}, {Partitions: valid}, {ID: h.topicID("t"), Partitions: valid},
		{ID: id, Partitions: []storeclaim.Partition{{LeaderEpoch: -1}}},
		{ID: id, Partitions: []storeclaim.Partition{{Generation: math.MaxInt32}}},
		{ID: id, Partitions: []storeclaim.Partition{{Start: math.MaxInt64}}},
		{ID: id, Partitions: []storeclaim.Partition{{Objects: make([]byte, remotelog.DescriptorBytes)}}},
	} {
		h.want(h.call(remoteTopicRequest(topic)), kerr.InvalidRequest)
	}
	h.want(h.call(remoteTopicRequest(storeclaim.Topic{ID: id, Partitions: valid})))
	h.until(func() bool { return h.listOffset("recovered", -1, 0).Offset == 7 })
}

func TestRemoteTopicNeedsAlterOnTheCluster(t *testing.T) {
	h := newSecuredHost(t)
	h.allow("alice create topic recovered")
	h.want(h.as("alice", remoteTopicRequest(storeclaim.Topic{})), kerr.ClusterAuthorizationFailed)
}
