package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// crashAndStart registers a new process of a node after an unclean shutdown, and unfences it.
func (c *defaultsCluster) crashAndStart(node metadata.NodeID, flush string) {
	c.t.Helper()
	config, err := metadata.NewBrokerConfig([]metadata.Config{{Name: "pawl.flush", Value: flush}})
	if err != nil {
		c.t.Fatal(err)
	}
	c.apply(c.Fence(c.image, []metadata.NodeID{node}).Records...)
	req := &kmsg.BrokerRegistrationRequest{
		BrokerID: int32(node), ClusterID: c.cfg.ClusterID, IncarnationID: [16]byte{byte(c.image.NextBrokerEpoch()) + 1}, PreviousBrokerEpoch: -1,
		Listeners: []kmsg.BrokerRegistrationRequestListener{{Host: "h", Port: 9092}},
		Features:  []kmsg.BrokerRegistrationRequestFeature{{Name: metadata.FeatureName, MaxSupportedVersion: int16(metadata.NewestLevel)}},
	}
	wire.SetTagBytes(&req.UnknownTags, wire.TagDefaults, []byte(config.DataDefaults()))
	c.apply(c.RegisterBroker(c.image, req).Records...)
	b, ok := c.image.Broker(node)
	if !ok {
		c.t.Fatalf("node %d is not registered", node)
	}
	heartbeat := &kmsg.BrokerHeartbeatRequest{BrokerID: int32(node), BrokerEpoch: int64(b.Epoch), CurrentMetadataOffset: 1 << 40, UnknownTags: req.UnknownTags}
	for range 2 {
		c.apply(c.Heartbeat(c.image, heartbeat).Records...)
	}
}

func TestRestartIsJudgedByTheFlushSettingOfTheCrashedProcess(t *testing.T) {
	for name, tc := range map[string]struct {
		before, after [2]string // pawl.flush of nodes 5 and 6
		wantUnclean   bool
	}{
		"one node returns with fsync":  {[2]string{"os", "os"}, [2]string{"fsync", "os"}, true},
		"both nodes return with fsync": {[2]string{"os", "os"}, [2]string{"fsync", "fsync"}, true},
		"both nodes return with os":    {[2]string{"os", "os"}, [2]string{"os", "os"}, true},
		"both nodes had fsync":         {[2]string{"fsync", "fsync"}, [2]string{"fsync", "fsync"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := newDefaultsCluster(t)
			nodes := []metadata.NodeID{5, 6}
			for i, node := range nodes {
				c.crashAndStart(node, tc.before[i])
				only := []metadata.NodeID{node}
				c.apply(&metadata.Partition{Topic: metadata.TopicID{7}, Index: int32(i), Replicas: only, ISR: only, Leader: node})
			}
			for i, node := range nodes {
				c.crashAndStart(node, tc.after[i])
			}
			for i, node := range nodes {
				p, _ := c.image.Partition(metadata.TopicID{7}, int32(i))
				if p.Leader != node {
					t.Errorf("the partition of node %d has leader %d", node, p.Leader)
				}
				if unclean := p.UncleanEpoch > 0; unclean != tc.wantUnclean {
					t.Errorf("the election of node %d is unclean: got %v, want %v", node, unclean, tc.wantUnclean)
				}
			}
		})
	}
}

func TestNodeWhoseFlushSettingHadNoEffectIsTrusted(t *testing.T) {
	c := newDefaultsCluster(t)
	c.crashAndStart(5, "fsync")
	c.crashAndStart(6, "os")
	only := []metadata.NodeID{6}
	c.apply(&metadata.Partition{Topic: metadata.TopicID{7}, Replicas: only, ISR: only, Leader: 6})
	c.crashAndStart(6, "os")
	if p, _ := c.image.Partition(metadata.TopicID{7}, 0); p.Leader != 6 || p.UncleanEpoch != 0 {
		t.Errorf("got %v, want a clean election of node 6", p)
	}
}
