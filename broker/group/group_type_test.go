package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
)

// newWorldWithFakeGroup returns a world whose group g has a third type and the member m.
func newWorldWithFakeGroup(t *testing.T) *consumerWorld {
	w := newConsumerWorld(t, DefaultConfig())
	w.shard.types = append(w.shard.types, fakeGroups{"g": {members: []string{"m"}, generation: 3}})
	return w
}

func TestGroupOfAnotherTypeIsListedAndSampled(t *testing.T) {
	s := newWorldWithFakeGroup(t).shard
	var list kmsg.ListGroupsResponse
	s.List(nil, []string{"fake"}, &list)
	if len(list.Groups) != 1 || list.Groups[0].Group != "g" {
		t.Errorf("listed %+v, want g", list.Groups)
	}
	var sample telemetry.Sample
	s.Sample(&sample)
	if g := sample.Groups; len(g) != 1 || g[0].Members != 1 || g[0].Epoch != 3 {
		t.Errorf("sampled %+v, want one member at epoch 3", g)
	}
}

func TestGroupOfAnotherTypeRejectsBothProtocols(t *testing.T) {
	w := newWorldWithFakeGroup(t)
	var out Out
	expect := func(api string, code int16, want error) {
		t.Helper()
		if code != wire.Code(want) {
			t.Errorf("%s returned %s, want %v", api, errorName(code), want)
		}
	}
	join := &kmsg.JoinGroupRequest{
		Group: "g", SessionTimeoutMillis: 6000, ProtocolType: consumerProtocolType,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
	}
	expect("JoinGroup", w.ask(join, &out).(*kmsg.JoinGroupResponse).ErrorCode, wire.ErrInconsistentProtocol)
	sync := &kmsg.SyncGroupRequest{Group: "g", MemberID: "m", Generation: 3}
	expect("SyncGroup", w.ask(sync, &out).(*kmsg.SyncGroupResponse).ErrorCode, wire.ErrUnknownMember)
	heartbeat := &kmsg.HeartbeatRequest{Group: "g", MemberID: "m", Generation: 3}
	expect("Heartbeat", w.ask(heartbeat, &out).(*kmsg.HeartbeatResponse).ErrorCode, wire.ErrUnknownMember)
	leave := &kmsg.LeaveGroupRequest{Group: "g", MemberID: "m"}
	expect("LeaveGroup", w.ask(leave, &out).(*kmsg.LeaveGroupResponse).ErrorCode, wire.ErrUnknownMember)
	consumerJoin := &kmsg.ConsumerGroupHeartbeatRequest{
		Group: "g", SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	expect("ConsumerGroupHeartbeat", w.ask(consumerJoin, &out).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode, wire.ErrGroupNotFound)
	if len(out.Records) > 0 || len(w.shard.classic)+len(w.shard.consumer) > 0 {
		t.Errorf("the rejected requests wrote %d records and left %s", len(out.Records), dumpShard(w.shard))
	}
}
