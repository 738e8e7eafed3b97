package consumer

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// benchGroup is a shard with a stable group of n members and 2n partitions of 10 topics.
func benchGroup(b *testing.B, n int) (*shard.Shard, func(id int, epoch int32, join bool) int32) {
	w := newConsumerWorld(b, shard.DefaultConfig())
	var names []string
	var records []metadata.Record
	for i := range 10 {
		name := fmt.Sprint("t", i)
		names = append(names, name)
		id := metadata.TopicID{byte(i + 1)}
		records = append(records, &metadata.AddTopic{ID: id, Name: name})
		for p := range n / 5 {
			records = append(records, &metadata.Partition{Topic: id, Index: int32(p), Replicas: []metadata.NodeID{1}, ISR: []metadata.NodeID{1}, Leader: 1})
		}
	}
	image, _, err := metadata.Apply(metadata.Image{}, 1, records)
	if err != nil {
		b.Fatal(err)
	}
	s := newShard(w.Config, rand.New(rand.NewPCG(1, 2)), image)
	now := time.Duration(0)
	beat := func(id int, epoch int32, join bool) int32 {
		now += time.Microsecond
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, "g", fmt.Sprintf("m%05d", id), epoch
		if join {
			r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.Topics = 60_000, names, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		}
		var out shard.Output
		s.Handle(wire.Caller{}, &wire.Request{ClientID: "c", ClientHost: "10.0.0.1", Body: r}, shard.EventTime{Now: clock.Instant(now)}, &out)
		for _, r := range out.Records {
			if err := s.Replay(r); err != nil {
				b.Fatal(err)
			}
		}
		return out.Replies[0].Response.Body.(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch
	}
	return s, beat
}

// BenchmarkConsumerHeartbeat measures a heartbeat that changes nothing, the most common
// request.
func BenchmarkConsumerHeartbeat(b *testing.B) {
	s, beat := benchGroup(b, 100)
	epoch := beat(1, 0, true)
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, "g", "m00001", epoch
	req := &wire.Request{ClientID: "c", ClientHost: "10.0.0.1", Body: r}
	var out shard.Output
	now := time.Duration(0)
	b.ReportAllocs()
	for b.Loop() {
		now += time.Microsecond
		out.Replies = out.Replies[:0]
		s.Handle(wire.Caller{}, req, shard.EventTime{Now: clock.Instant(now)}, &out)
	}
	if len(out.Records) > 0 || s.Timers.Len() > 3 {
		b.Fatalf("%d records, %d timers", len(out.Records), s.Timers.Len())
	}
}

// BenchmarkConsumerRebalance measures the step in which a member joins a group of n members.
func BenchmarkConsumerRebalance(b *testing.B) {
	for _, n := range []int{1000, 4000} {
		b.Run(fmt.Sprint("members=", n), func(b *testing.B) {
			_, beat := benchGroup(b, n)
			for i := range n {
				beat(i, 0, true)
			}
			next := n
			for b.Loop() {
				beat(next, 0, true)
				next++
			}
		})
	}
}
