package consumer

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/classic"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/validate"
)

// join adds a member to group g that subscribes by regular expression.
func (w *consumerWorld) join(id string, instance *string, regex string) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.MemberID, r.InstanceID, r.SubscribedTopicRegex = id, instance, &regex
	r.RebalanceTimeoutMillis, r.Topics = 1000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	w.mustHeartbeat(r)
}

func (w *consumerWorld) leave(id string, instance *string, epoch int32) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.MemberID, r.InstanceID, r.MemberEpoch = id, instance, epoch
	w.mustHeartbeat(r)
}

func (w *consumerWorld) mustHeartbeat(r *kmsg.ConsumerGroupHeartbeatRequest) {
	var out shard.Output
	r.Version, r.Group = 1, "g"
	if resp := w.Ask(r, &out).(*kmsg.ConsumerGroupHeartbeatResponse); resp.ErrorCode != 0 {
		w.T.Fatalf("heartbeat of %s: %s", r.MemberID, errorName(resp.ErrorCode))
	}
	w.Settle(&out)
}

func TestSessionExpiryDoesNotRecreateDowngradedGroup(t *testing.T) {
	w := newExpiryWorld(t)
	w.join("a", nil, "t")
	r := kmsg.NewPtrJoinGroupRequest()
	r.Group, r.ProtocolType, r.SessionTimeoutMillis = "g", classic.ConsumerProtocolType, 6000
	sub := kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}
	r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: sub.AppendTo(nil)}}
	var out shard.Output
	w.Ask(r, &out)
	w.Settle(&out)
	w.leave("a", nil, validate.LeaveEpoch)
	w.Now += 7 * time.Second // the downgrade and the session are due in the same Wake
	w.advance(0)
	if shard.PartOf[*classic.Groups](w.Shard).ByID["g"] == nil || groupsOf(w.Shard).ByID["g"] != nil {
		t.Fatalf("want only a classic group, got %s", dumpShard(w.Shard))
	}
}

func TestRegexOfDisplacedMemberIsTombstoned(t *testing.T) {
	regexes := []string{"t", "t.*", "t+"}
	for _, displaced := range regexes {
		for _, next := range regexes {
			w, instance := newExpiryWorld(t), "i"
			w.join("a", &instance, "t")
			w.join("b", nil, displaced)
			w.leave("a", &instance, validate.StaticLeaveEpoch)
			w.join("b", &instance, next)
			w.checkLiveKeys()
			if got := set(groupsOf(w.Shard).ByID["g"].membersByID["b"].Assigned); len(got) != 2 {
				t.Errorf("%q, then %q: the only member owns %v, want both partitions", displaced, next, got)
			}
		}
	}
}
