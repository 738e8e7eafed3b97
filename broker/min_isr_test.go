package broker_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/wire"
)

// A leader that catches up on metadata must not combine a later, lower minimum with an
// earlier ISR. That would commit records which an eligible leader lacks.
func TestALaterMinISRDoesNotApplyToAnEarlierISR(t *testing.T) {
	w := newTestCluster(t, 3, 6)
	w.ready()
	leader := w.nodes[4]
	leader.roundTrip(wire.Request{Body: &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{4, 5, 6}}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("3")}},
	}}}})
	w.produce("t", 0)
	topic, _ := leader.node.Image().Topic("t")
	kill := func(id metadata.NodeID) {
		w.nodes[id].kill()
		w.until("the node is an eligible leader", func() bool {
			p, _ := w.controller().node.Image().Partition(topic.ID, 0)
			return slices.Contains(p.ELR, id)
		})
	}

	w.onCall = func(to metadata.NodeID, req kmsg.Request) bool {
		_, raft := req.(*wire.QuorumMessages)
		return raft && to == leader.id
	}
	kill(6)
	r := produceRequest("t", 0, batchOf(1))
	r.Body.(*kmsg.ProduceRequest).Acks = 1
	leader.roundTrip(r)
	elapse(w, 50*time.Millisecond) // node 5 reports the record
	kill(5)
	configure(w, "t", "min.insync.replicas=2")
	w.onCall = nil
	w.until("the leader catches up", func() bool { return leader.node.Image().Offset() == w.controller().node.Image().Offset() })

	var got partition.Summary
	leader.node.Table().Summaries(func(g partition.Summary) { got = g })
	if got.LogEnd != 2 || got.HighWatermark != 1 {
		t.Errorf("log end %d and high watermark %d, want 2 and 1", got.LogEnd, got.HighWatermark)
	}
}
