package broker_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/coordinator/sharestate"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// alterShareOffsets sets the start offset of partition 0 of each topic to 0.
func alterShareOffsets(group string, topics ...string) kmsg.Request {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}})
	}
	return req
}

func describeShareOffsets(group string, topics ...string) kmsg.Request {
	g := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: group}
	for _, topic := range topics {
		g.Topics = append(g.Topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: topic, Partitions: []int32{0}})
	}
	return &kmsg.DescribeShareGroupOffsetsRequest{Version: 1, Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{g}}
}

func joinShareGroup(group string, topics ...string) kmsg.Request {
	return &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: group, MemberID: "m", SubscribedTopicNames: topics}
}

func findShareCoordinator(version int16, key string) kmsg.Request {
	return &kmsg.FindCoordinatorRequest{Version: version, CoordinatorType: 2, CoordinatorKeys: []string{key}}
}

func (h *coordinatorHost) storedSharePartitions() (count int) {
	h.node.ShareStores(func(_ storage.LogID, _ record.LeaderEpoch, store *broker.ShareStore) {
		for range store.All() {
			count++
		}
	})
	return count
}

func TestShareGroupStateSurvivesARestart(t *testing.T) {
	const group = "a:b"
	h := securedHost{newCoordinatorHost(t, simdisk.New(), "share.coordinator.state.topic.num.partitions=3")}
	h.want(h.call(findShareCoordinator(6, group)), kerr.InvalidRequest)
	if _, created := h.node.Image().Topic(sharestate.Topic); created {
		t.Error("a malformed key has created the state topic")
	}
	h.want(h.call(alterShareOffsets(group, "t"))) // creates the state topic
	h.want(h.call(joinShareGroup(group, "t")))
	h.until(func() bool { return h.storedSharePartitions() == 100 })
	h.restart()

	assignment := h.call(joinShareGroup(group, "t")).(*kmsg.ShareGroupHeartbeatResponse).Assignment
	if got := assignment.TopicPartitions; len(got) != 1 || len(got[0].Partitions) != 100 {
		t.Errorf("assigned %v", got)
	}
	partitions := h.call(describeShareOffsets(group)).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics[0].Partitions
	if first, second := partitions[0], partitions[1]; first.StartOffset != 0 || first.Lag != 0 || second.StartOffset != 0 || second.Lag != 0 {
		t.Errorf("got %+v and %+v", first, second)
	}

	key := sharestate.Key{Group: group, TopicID: h.topicID("t")}.String()
	h.want(h.call(findShareCoordinator(6, key)))
	if got := h.call(findShareCoordinator(5, key)).(*kmsg.FindCoordinatorResponse).Coordinators[0]; got.ErrorCode != kerr.InvalidRequest.Code {
		t.Errorf("version 5: got %+v", got)
	}

	h.want(h.call(&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: group, MemberID: "m", MemberEpoch: -1}))
	h.want(h.call(&kmsg.DeleteGroupsRequest{Groups: []string{group, group}}))
	if n := h.storedSharePartitions(); n != 0 {
		t.Errorf("%d share partitions remain", n)
	}
}

func TestShareGroupAuthorization(t *testing.T) {
	h := newSecuredHost(t, "open", "secret")
	h.allow("alice read group g", "alice read topic open", "bob delete group g", "bob read topic open")
	h.want(h.as("bob", alterShareOffsets("g", "open")), kerr.GroupAuthorizationFailed)
	h.want(h.as("alice", alterShareOffsets("g", "secret", "open")), kerr.TopicAuthorizationFailed)
	if n := h.storedSharePartitions(); n != 1 {
		t.Fatalf("%d share partitions have state, want 1", n)
	}
	h.want(h.call(alterShareOffsets("g", "secret")))

	h.want(h.as("eve", describeShareOffsets("g")), kerr.GroupAuthorizationFailed)
	h.want(h.as("alice", describeShareOffsets("g", "secret")), kerr.TopicAuthorizationFailed)
	if got := h.as("alice", describeShareOffsets("g")).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics; len(got) != 1 || got[0].Topic != "open" {
		t.Errorf("alice sees %+v", got)
	}
	h.want(h.as("alice", sharestate.SummaryRequest([]sharestate.Key{{Group: "g", TopicID: h.topicID("open")}})), kerr.ClusterAuthorizationFailed)

	deleteBoth := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "open"}, {Topic: "secret"}}}
	h.want(h.as("alice", deleteBoth), kerr.GroupAuthorizationFailed)
	h.want(h.as("bob", deleteBoth), kerr.TopicAuthorizationFailed)
	if n := h.storedSharePartitions(); n != 1 {
		t.Fatalf("%d share partitions have state, want 1", n)
	}

	describe := &kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{"g"}}
	h.want(h.as("bob", joinShareGroup("g", "open")), kerr.GroupAuthorizationFailed)
	h.want(h.as("alice", joinShareGroup("g", "open", "secret")), kerr.TopicAuthorizationFailed)
	h.want(h.as("alice", joinShareGroup("g", "open")))
	h.want(h.as("alice", describe))
	h.want(h.as("eve", describe), kerr.GroupAuthorizationFailed)
	h.want(h.call(joinShareGroup("g", "secret")))
	h.want(h.as("alice", describe), kerr.TopicAuthorizationFailed)
}
