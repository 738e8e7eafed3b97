package quorumcontroller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/controller/candidate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func TestEnablingUncleanElectionsElectsWithoutATimer(t *testing.T) {
	for _, resource := range []kmsg.AlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t"},
		{ResourceType: kmsg.ConfigResourceTypeBroker},
	} {
		o, out := open(t, 1)
		sync(o, out)
		var now clock.Instant
		send := func(req kmsg.Request) {
			o.Request(wire.Caller{}, &wire.Request{Body: req, Peer: 1}, controller.View{}, now, 0, out)
			sync(o, out)
		}
		sendHeartbeats := func() {
			b, _ := o.Log().Image().Broker(1)
			for end := now.Add(2 * candidate.UncleanWait); now < end; now = now.Add(time.Second) {
				send(&kmsg.BrokerHeartbeatRequest{
					Version: 1, BrokerID: 1, BrokerEpoch: int64(b.Epoch), CurrentMetadataOffset: int64(o.Log().Applied()),
				})
			}
		}
		partition := func() metadata.Partition {
			topic, _ := o.Log().Image().Topic("t")
			p, _ := o.Log().Image().Partition(topic.ID, 0)
			return *p
		}
		send(register())
		sendHeartbeats()
		send(&kmsg.CreateTopicsRequest{
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}},
		})

		// Only the absent broker 2 has all records.
		p := partition()
		p.Replicas, p.ISR, p.ELR = []metadata.NodeID{1, 2}, nil, []metadata.NodeID{2}
		p.Leader = metadata.NoNode
		p.LeaderEpoch++
		p.Epoch++
		o.propose([][]metadata.Record{{&p}}, pendingResponse{}, now, out)
		for _, step := range []struct {
			enable string
			leader metadata.NodeID
		}{{"false", metadata.NoNode}, {"true", 1}} {
			resource.Configs = []kmsg.AlterConfigsRequestResourceConfig{
				{Name: "unclean.leader.election.enable", Value: &step.enable},
			}
			send(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{resource}})
			sendHeartbeats()
			if got := partition().Leader; got != step.leader {
				t.Errorf("%v set to %s: got leader %d, want %d", resource.ResourceType, step.enable, got, step.leader)
			}
		}
	}
}
