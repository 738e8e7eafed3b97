package consumer

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/classic"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// otherGroups is a further protocol, whose only group, g, has one member.
type otherGroups struct{ shard.Protocol }

func (otherGroups) Lookup(string) shard.Group { return otherGroup{} }

type otherGroup struct{ shard.SimpleGroup }

func (otherGroup) HasMembers() bool { return true }

func TestGroupOfAnotherTypeRejectsBothProtocols(t *testing.T) {
	w := newConsumerWorld(t, shard.DefaultConfig())
	w.Shard.Protocols = append(w.Shard.Protocols, otherGroups{})
	var out shard.Output
	expect := func(api string, code int16, want error) {
		t.Helper()
		if code != wire.Code(want) {
			t.Errorf("%s returned %s, want %v", api, errorName(code), want)
		}
	}
	join := &kmsg.JoinGroupRequest{
		Group: "g", SessionTimeoutMillis: 6000, ProtocolType: classic.ConsumerProtocolType,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
	}
	expect("JoinGroup", w.Ask(join, &out).(*kmsg.JoinGroupResponse).ErrorCode, wire.ErrInconsistentProtocol)
	sync := &kmsg.SyncGroupRequest{Group: "g", MemberID: "m", Generation: 3}
	expect("SyncGroup", w.Ask(sync, &out).(*kmsg.SyncGroupResponse).ErrorCode, wire.ErrUnknownMember)
	heartbeat := &kmsg.HeartbeatRequest{Group: "g", MemberID: "m", Generation: 3}
	expect("Heartbeat", w.Ask(heartbeat, &out).(*kmsg.HeartbeatResponse).ErrorCode, wire.ErrUnknownMember)
	leave := &kmsg.LeaveGroupRequest{Group: "g", MemberID: "m"}
	expect("LeaveGroup", w.Ask(leave, &out).(*kmsg.LeaveGroupResponse).ErrorCode, wire.ErrUnknownMember)
	consumerJoin := &kmsg.ConsumerGroupHeartbeatRequest{
		Group: "g", SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	expect("ConsumerGroupHeartbeat", w.Ask(consumerJoin, &out).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode, wire.ErrGroupNotFound)
	if len(out.Records) > 0 || len(shard.PartOf[*classic.Groups](w.Shard).ByID)+len(groupsOf(w.Shard).ByID) > 0 {
		t.Errorf("the rejected requests wrote %d records and left %s", len(out.Records), dumpShard(w.Shard))
	}
}

// An empty consumer group lets administrators fetch offsets, and rejects a request that names a
// member.
func TestEmptyConsumerGroupRejectsMemberFetch(t *testing.T) {
	s := newShard(shard.DefaultConfig(), nil, metadata.Image{})
	groupsOf(s).ByID["g"] = newGroup(shard.PartOf[*Groups](s), "g")
	k := s.Lookup("g")
	member := "m"
	for _, c := range []struct {
		member *string
		epoch  int32
		want   error
	}{{nil, -1, nil}, {nil, 0, wire.ErrUnknownMember}, {&member, -1, wire.ErrUnknownMember}, {&member, 3, wire.ErrUnknownMember}} {
		if err := k.ValidateFetch(c.member, c.epoch); err != c.want {
			t.Errorf("%v at %d: %v, want %v", c.member, c.epoch, err, c.want)
		}
	}
	var out shard.Output
	s.Handle(wire.Caller{}, &wire.Request{Body: &kmsg.OffsetDeleteRequest{Group: "g"}}, shard.EventTime{}, &out)
	if k.HasMembers() || k.Subscribes("a") || out.Replies[0].Response.Body.(*kmsg.OffsetDeleteResponse).ErrorCode != 0 {
		t.Errorf("%+v", k)
	}
}
