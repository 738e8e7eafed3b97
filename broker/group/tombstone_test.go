package group

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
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
	var out Out
	r.Version, r.Group = 1, "g"
	if resp := w.ask(r, &out).(*kmsg.ConsumerGroupHeartbeatResponse); resp.ErrorCode != 0 {
		w.t.Fatalf("heartbeat of %s: %s", r.MemberID, errorName(resp.ErrorCode))
	}
	w.settle(&out)
}

func TestSessionExpiryDoesNotRecreateDowngradedGroup(t *testing.T) {
	w := newExpiryWorld(t)
	w.join("a", nil, "t")
	r := kmsg.NewPtrJoinGroupRequest()
	r.Group, r.ProtocolType, r.SessionTimeoutMillis = "g", consumerProtocolType, 6000
	sub := kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}
	r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: sub.AppendTo(nil)}}
	var out Out
	w.ask(r, &out)
	w.settle(&out)
	w.leave("a", nil, leaveEpoch)
	w.now += 7 * time.Second // the downgrade and the session are due in the same Wake
	w.advance(0)
	if w.shard.classic["g"] == nil || w.shard.consumer["g"] != nil {
		t.Fatalf("want only a classic group, got %s", dumpShard(w.shard))
	}
}

func TestRegexOfDisplacedMemberIsTombstoned(t *testing.T) {
	regexes := []string{"t", "t.*", "t+"}
	for _, displaced := range regexes {
		for _, next := range regexes {
			w, instance := newExpiryWorld(t), "i"
			w.join("a", &instance, "t")
			w.join("b", nil, displaced)
			w.leave("a", &instance, staticLeaveEpoch)
			w.join("b", &instance, next)
			w.checkLiveKeys()
			if got := set(w.shard.consumer["g"].membersByID["b"].assigned); len(got) != 2 {
				t.Errorf("%q, then %q: the only member owns %v, want both partitions", displaced, next, got)
			}
		}
	}
}
