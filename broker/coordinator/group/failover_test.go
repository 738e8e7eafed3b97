package group

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/coordinator/coordinationtest"
	"github.com/pawlbroker/pawl/broker/metadata"
)

const (
	sessionTimeout   = 45 * time.Second // the default of the protocols in which the broker chooses it
	rebalanceTimeout = 10 * time.Second
)

// testCoordinator serves the group g, whose members subscribe to the topic t.
type testCoordinator struct{ *coordinationtest.Host }

// send returns the response to req, or nil if the response is deferred.
func (c testCoordinator) send(req kmsg.Request) (resp kmsg.Response) {
	c.Request(req, func(r kmsg.Response) { resp = r })
	c.Advance(0)
	for c.Commit() {
	}
	return resp
}

func (c testCoordinator) joinClassic(string) {
	join := kmsg.NewPtrJoinGroupRequest()
	join.Version, join.Group, join.ProtocolType = 3, "g", "test"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = int32(sessionTimeout.Milliseconds()), int32(rebalanceTimeout.Milliseconds())
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	if joined, ok := c.send(join).(*kmsg.JoinGroupResponse); ok {
		c.send(&kmsg.SyncGroupRequest{Group: "g", MemberID: joined.MemberID, Generation: joined.Generation})
	}
}

func (c testCoordinator) joinConsumer(member string) {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID = 1, "g", member
	req.RebalanceTimeoutMillis = int32(rebalanceTimeout.Milliseconds())
	req.SubscribedTopicNames, req.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	c.send(req)
}

// startRevocation makes the consumer "a" revoke a partition for a second one.
func (c testCoordinator) startRevocation(member string) {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID = 1, "g", "a"
	req.MemberEpoch = ShardOf(c.Shard()).core.Lookup("g").Summary().Epoch
	c.joinConsumer(member)
	c.send(req)
}

func (c testCoordinator) joinShare(member string) {
	c.send(&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: member, SubscribedTopicNames: []string{"t"}})
}

func TestMemberTimeoutsStartAfterTheFormerCoordinatorsLease(t *testing.T) {
	grace := controller.NewSessionsConfig(1, metadata.BrokerConfig{}).Grace
	for name, test := range map[string]struct {
		join      func(testCoordinator, string)
		rebalance func(testCoordinator, string) // adds a second member after the failover
	}{
		"classic session":     {join: testCoordinator.joinClassic},
		"consumer session":    {join: testCoordinator.joinConsumer},
		"share session":       {join: testCoordinator.joinShare},
		"classic rejoin":      {testCoordinator.joinClassic, testCoordinator.joinClassic},
		"consumer revocation": {testCoordinator.joinConsumer, testCoordinator.startRevocation},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := DefaultConfig()
			cfg.InitialDelay = 0
			c := testCoordinator{coordinationtest.New(Definition(cfg, rand.New(rand.NewPCG(1, 2))))}
			cluster := coordinationtest.Cluster{Hosts: []*coordinationtest.Host{c.Host}}
			cluster.Grow("t", 2)
			cluster.Grow(metadata.ConsumerOffsets, 1)
			test.join(c, "a")
			c.Advance(2 * time.Second)
			cluster.FailOver(c.Host, 0)
			timeout, want := sessionTimeout, 1
			if test.rebalance != nil {
				test.rebalance(c, "b")
				timeout, want = rebalanceTimeout, 2
			}
			members := func() int { return ShardOf(c.Shard()).core.LookupOrSimple("g").Summary().Members }

			c.Advance(grace + timeout - 1)
			if got := members(); got != want {
				t.Fatalf("%d members just before the lease and the timeout have passed, want %d", got, want)
			}
			c.Advance(1)
			if got := members(); got != want-1 {
				t.Fatalf("%d members once they have passed, want %d", got, want-1)
			}
		})
	}
}
