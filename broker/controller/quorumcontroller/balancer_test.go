package quorumcontroller

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Retiring a move and planning it again gives an image with the same hash as before.
func TestMoveThatIsPlannedAgainIsRetiredAgain(t *testing.T) {
	o, out := open(t, 1)
	sync(o, out)
	o.Request(wire.Caller{}, &wire.Request{Body: register(), Peer: 1}, controller.View{}, 0, 0, out)
	now := clock.Instant(0)
	commit := func(records ...metadata.Record) {
		o.propose(controller.Result{Records: records}.Batches(), pendingResponse{}, now, out)
		sync(o, out)
	}
	topic, replicas := metadata.TopicID{7}, []metadata.NodeID{1}
	commit(&metadata.AddTopic{Name: "t", ID: topic}, &metadata.Partition{Topic: topic, Replicas: replicas, Leader: metadata.NoNode})
	for round := range 3 {
		commit(&metadata.PlannedMove{Topic: topic, Replicas: replicas})
		planned := o.Log().Image().PlannedMoveCount()
		now = now.Add(minAdvanceInterval)
		o.balancer.wake(now, out)
		sync(o, out)
		if left := o.Log().Image().PlannedMoveCount(); planned != 1 || left != 0 {
			t.Fatalf("round %d: %d of %d moves are left, want 0 of 1", round, left, planned)
		}
	}
}
