package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func TestAHeartbeatRecordsARoleThatTheRegistrationMissed(t *testing.T) {
	m, _, _ := metadata.Apply(metadata.Image{}, 1, []metadata.Record{&metadata.RegisterBroker{Node: 1}, &metadata.RegisterBroker{Node: 2, Epoch: 1}})
	c, req := New(DefaultConfig()), &kmsg.BrokerHeartbeatRequest{BrokerID: 1}
	wire.SetTagBytes(&req.UnknownTags, wire.TagRole, []byte(metadata.ControllerRole))
	m, _, err := metadata.Apply(m, 2, c.Heartbeat(m, req).Records)
	if err != nil || m.AcceptsReplicas(1) || len(c.Heartbeat(m, req).Records) > 0 {
		t.Fatalf("role %q, error %v; want it recorded once", m.Role(1), err)
	}
	resp, _ := (&View{Image: m, Self: 1, Controller: 1}).Metadata(&kmsg.MetadataRequest{}, nil)
	if len(resp.Brokers) != 1 || resp.ControllerID != 2 {
		t.Errorf("clients see brokers %v and controller %d, want only node 2", resp.Brokers, resp.ControllerID)
	}
}
