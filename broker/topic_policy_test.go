package broker_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// withStaticSetting gives one node a setting.
func withStaticSetting(t *testing.T, node metadata.NodeID, name, value string) func(*broker.Config) {
	return func(cfg *broker.Config) {
		if cfg.ID != node {
			return
		}
		var err error
		if cfg.Broker, err = metadata.NewBrokerConfig([]metadata.Config{{Name: name, Value: value}}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOneBrokersStaticPolicyAppliesToAutoCreation(t *testing.T) {
	w := newTestCluster(t, 1, 3, withStaticSetting(t, 2, "pawl.topic.policy.min.insync.replicas", "4"))
	w.ready()
	for name, want := range map[string]error{"new": kerr.PolicyViolation, metadata.ConsumerOffsets: nil} {
		req := &kmsg.MetadataRequest{Version: 3, Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}
		resp := w.controller().roundTrip(wire.Request{Body: req}).Body.(*kmsg.MetadataResponse)
		if got := kerr.ErrorForCode(resp.Topics[0].ErrorCode); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
