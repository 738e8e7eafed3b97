package broker_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/simdisk"
)

// crowded is a node that coordinates groups. What their members ask goes the way of all
// requests, and what is decided is on the disk before they hear of it.
type crowded struct {
	*singleNode
	tb testing.TB
}

func newCrowded(tb testing.TB, partitions int) *crowded {
	c := &crowded{newSingleNode(tb, simdisk.New(), metadata.Config{Name: "group.initial.rebalance.delay.ms", Value: "0"}), tb}
	c.createTopic(tb, "t", int32(partitions))
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorKey = 2, "g"
	c.roundTrip(find)
	return c
}

// ask has requests come at one time, and returns the answers in the order in which
// they are given.
func (c *crowded) roundTrip(requests ...kmsg.Request) []wire.Response {
	c.replies = c.replies[:0]
	for i, r := range requests {
		c.request(uint64(i), asked(r))
	}
	for range 20 {
		if len(c.replies) == len(requests) {
			return c.replies
		}
		c.run()
		c.wake()
	}
	c.tb.Fatalf("%d answers to %d requests of kind %d", len(c.replies), len(requests), requests[0].Key())
	return nil
}

func asked(r kmsg.Request) wire.Request {
	return wire.Request{Body: r, ClientID: "client", ClientHost: "10.0.0.1"}
}

func (c *crowded) wake() {
	if c.node.NextWake() <= c.now {
		c.node.Step(broker.Wake{})
	}
}

// crowd is a group of many members.
type crowd interface {
	// rebalance has all members come to another assignment.
	rebalance(c *crowded)
	// beats are what the members send as long as nothing changes.
	beats() []kmsg.Request
}

// classics are the members of a classic group.
type classics struct {
	group      string
	generation int32
	ids        []string
}

func newClassics(group string, members int) crowd {
	return &classics{group: group, ids: make([]string, members)}
}

func (g *classics) rebalance(c *crowded) {
	requests := make([]kmsg.Request, len(g.ids))
	for i, id := range g.ids {
		r := kmsg.NewPtrJoinGroupRequest()
		r.Version, r.Group, r.MemberID, r.ProtocolType, r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = 3, g.group, id, "consumer", 45_000, 60_000
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte{0, 0, 0, 0, 0, 1, 0, 1, 't', 0, 0, 0, 0}}}
		requests[i] = r
	}
	for i, r := range c.roundTrip(requests...) {
		joined := r.Body.(*kmsg.JoinGroupResponse)
		if joined.ErrorCode != 0 {
			c.tb.Fatalf("%+v", joined)
		}
		g.ids[i], g.generation = joined.MemberID, joined.Generation
	}
	for i, id := range g.ids {
		r := kmsg.NewPtrSyncGroupRequest()
		r.Version, r.Group, r.MemberID, r.Generation = 3, g.group, id, g.generation
		if i == 0 { // it leads
			for _, id := range g.ids {
				r.GroupAssignment = append(r.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: id, MemberAssignment: []byte("what it has")})
			}
		}
		requests[i] = r
	}
	for _, r := range c.roundTrip(requests...) {
		if synced := r.Body.(*kmsg.SyncGroupResponse); synced.ErrorCode != 0 {
			c.tb.Fatalf("%+v", synced)
		}
	}
}

func (g *classics) beats() (requests []kmsg.Request) {
	for _, id := range g.ids {
		r := kmsg.NewPtrHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.Generation = 4, g.group, id, g.generation
		requests = append(requests, r)
	}
	return requests
}

// consumers are the members of a group of KIP-848.
type consumers struct {
	group string
	born  int
	ids   []string
	epoch []int32
	has   [][]kmsg.ConsumerGroupHeartbeatRequestTopic
}

func newConsumers(group string, members int) crowd {
	return &consumers{group: group, ids: make([]string, members), epoch: make([]int32, members), has: make([][]kmsg.ConsumerGroupHeartbeatRequestTopic, members)}
}

// rebalance replaces the first member with a new one. If the group is empty, all members join.
func (g *consumers) rebalance(c *crowded) {
	if g.ids[0] != "" {
		leave := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		leave.Version, leave.Group, leave.MemberID, leave.MemberEpoch = 1, g.group, g.ids[0], -1
		c.roundTrip(leave)
		g.ids[0] = ""
	}
	for i, id := range g.ids {
		if id == "" {
			g.born++
			g.ids[i], g.epoch[i], g.has[i] = fmt.Sprintf("member-%06d", g.born), 0, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		}
	}
	for settled := false; !settled; {
		settled = true
		requests := g.beats()
		for i, r := range c.roundTrip(requests...) {
			beat := r.Body.(*kmsg.ConsumerGroupHeartbeatResponse)
			if beat.ErrorCode != 0 {
				c.tb.Fatalf("%+v, %s", beat, *beat.ErrorMessage)
			}
			settled = settled && g.epoch[i] == beat.MemberEpoch && beat.Assignment == nil
			g.epoch[i], g.has[i] = beat.MemberEpoch, nil
			if beat.Assignment != nil { // it says at once that it has just that
				g.has[i] = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
				for _, t := range beat.Assignment.Topics {
					g.has[i] = append(g.has[i], kmsg.ConsumerGroupHeartbeatRequestTopic(t))
				}
			}
		}
	}
}

func (g *consumers) beats() (requests []kmsg.Request) {
	for i, id := range g.ids {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.MemberEpoch, r.Topics = 1, g.group, id, g.epoch[i], g.has[i]
		if r.MemberEpoch == 0 {
			r.RebalanceTimeoutMillis, r.SubscribedTopicNames = 60_000, []string{"t"}
		}
		requests = append(requests, r)
	}
	return requests
}

var protocols = []struct {
	name string
	make func(group string, members int) crowd
}{{"classic", newClassics}, {"consumer", newConsumers}}

// cpuTime returns the CPU time of this process, which other processes do not affect.
func cpuTime(tb testing.TB) time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		tb.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// BenchmarkHeartbeat is what a heartbeat costs the loop of a node that coordinates 1,000
// groups of 10 members, each of whom sends one in 3 seconds, with what else there is to do
// in that time. The goal is at most 5 microseconds.
func BenchmarkHeartbeat(b *testing.B) {
	for _, protocol := range protocols {
		b.Run(protocol.name, func(b *testing.B) {
			c := newCrowded(b, 10)
			var requests []wire.Request
			for i := range 1000 {
				g := protocol.make(fmt.Sprint("group-", i), 10)
				g.rebalance(c)
				for _, r := range g.beats() {
					requests = append(requests, asked(r))
				}
			}
			interval := clock.Instant(3*time.Second) / clock.Instant(len(requests))
			b.ReportAllocs()
			began := cpuTime(b)
			for i := 0; b.Loop(); i++ {
				c.replies = c.replies[:0]
				c.request(uint64(i), requests[i%len(requests)])
				if len(c.replies) != 1 || refused(c.replies[0].Body) {
					b.Fatalf("heartbeat %d: %+v", i, c.replies)
				}
				if c.now += interval; c.node.NextWake() <= c.now {
					c.node.Step(broker.Wake{})
					c.run()
				}
			}
			b.ReportMetric(float64(cpuTime(b)-began)/float64(b.N), "cpu-ns/op")
		})
	}
}

func refused(answer wire.Body) bool {
	switch r := answer.(type) {
	case *kmsg.HeartbeatResponse:
		return r.ErrorCode != 0
	case *kmsg.ConsumerGroupHeartbeatResponse:
		return r.ErrorCode != 0
	}
	return true
}

// BenchmarkRebalance is a rebalance of a whole group: from the first request to when all
// members know what they have.
func BenchmarkRebalance(b *testing.B) {
	for _, protocol := range protocols {
		for _, n := range []int{10, 100, 1000, 2000} {
			b.Run(fmt.Sprint(protocol.name, "/members=", n), func(b *testing.B) {
				c, g := newCrowded(b, n), protocol.make("g", n)
				g.rebalance(c)
				began := cpuTime(b)
				for b.Loop() {
					g.rebalance(c)
				}
				b.ReportMetric(float64(cpuTime(b)-began)/float64(b.N*n), "cpu-ns/member")
			})
		}
	}
}
