package controller

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// defaultsCluster is a controller without static settings, and the image that its decisions build.
type defaultsCluster struct {
	*Controller
	t     *testing.T
	image metadata.Image
}

func newDefaultsCluster(t *testing.T) *defaultsCluster {
	c := &defaultsCluster{Controller: New(DefaultConfig()), t: t}
	c.apply(&metadata.AddTopic{Name: "t", ID: metadata.TopicID{7}})
	return c
}

// apply passes the image through a snapshot too, which must preserve it.
func (c *defaultsCluster) apply(records ...metadata.Record) {
	c.t.Helper()
	next := applied(c.image, records...)
	snapshot, err := metadata.Decode(metadata.Encode(next.Records()))
	if c.image = applied(metadata.Image{}, snapshot...); err != nil || c.image.Hash() != next.Hash() {
		c.t.Fatalf("the snapshot differs after %v: %v", records, err)
	}
}

// start registers a fenced node, or restarts it with another role or other static settings.
func (c *defaultsCluster) start(node metadata.NodeID, role metadata.Role, settings ...string) {
	var static []metadata.Config
	for _, pair := range settings {
		name, value, _ := strings.Cut(pair, "=")
		static = append(static, metadata.Config{Name: name, Value: value})
	}
	config, err := metadata.NewBrokerConfig(static)
	if err != nil {
		c.t.Fatal(err)
	}
	c.apply(&metadata.RegisterBroker{Node: node, Epoch: 1, Fenced: true})
	req := &kmsg.BrokerHeartbeatRequest{BrokerID: int32(node), BrokerEpoch: 1, WantFence: true}
	wire.SetTagBytes(&req.UnknownTags, wire.TagRole, []byte(role))
	wire.SetTagBytes(&req.UnknownTags, wire.TagDefaults, []byte(config.DataDefaults()))
	for range 2 {
		c.apply(c.Heartbeat(c.image, req).Records...)
	}
}

func (c *defaultsCluster) setISR(epoch metadata.PartitionEpoch, isr ...metadata.NodeID) {
	c.apply(&metadata.Partition{Topic: metadata.TopicID{7}, Replicas: []metadata.NodeID{1, 2}, ISR: isr, Leader: 1, Epoch: epoch})
}

func (c *defaultsCluster) unregister(node int32) {
	c.apply(c.UnregisterBroker(c.image, &kmsg.UnregisterBrokerRequest{BrokerID: node}).Records...)
}

// expect checks the value that the topic inherits on every node.
func (c *defaultsCluster) expect(name, want string) {
	c.t.Helper()
	for b := range c.image.Brokers() {
		config := metadata.BrokerConfig{}.WithReportOf(c.image, b.Node).WithDynamic(c.image, b.Node)
		if got := config.TopicValue(nil, name); got != want {
			c.t.Errorf("node %d has %s=%s, want %s", b.Node, name, got, want)
		}
	}
}

func TestRetentionOutlastsItsBrokerUntilItIsReleased(t *testing.T) {
	for name, leave := range map[string]func(*defaultsCluster){
		"unregistered": func(c *defaultsCluster) { c.unregister(3) },
		"controller":   func(c *defaultsCluster) { c.start(3, metadata.ControllerRole) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newDefaultsCluster(t)
			c.start(1, "", "log.retention.ms=5")
			c.start(2, "", "log.retention.ms=5")
			c.start(3, "", "log.retention.ms=-1")
			leave(c)
			c.expect("retention.ms", "-1")
			c.start(1, "", "log.retention.ms=5", "num.partitions=2")
			c.expect("retention.ms", "-1")
			c.start(1, "", "log.retention.ms=9")
			c.expect("retention.ms", "-1")
			c.start(2, "", "log.retention.ms=9")
			c.expect("retention.ms", "-1")
			c.apply(releaseDefaults(c.image, metadata.EveryBroker, []configOp{{name: "log.retention.ms"}})...)
			c.expect("retention.ms", "9")
		})
	}
}

func TestMigrationShortensNoRetention(t *testing.T) {
	for name, prepare := range map[string]func(*defaultsCluster){
		"former broker": func(c *defaultsCluster) {
			name := metadata.NodeDefaultsConfig(2)
			report, _ := c.image.BrokerConfig(metadata.ControllerStaticConfig, name)
			c.apply(&metadata.ConfigureBroker{Node: 2, Name: metadata.RoleConfig, Value: string(metadata.ControllerRole)},
				&metadata.ConfigureBroker{Node: metadata.ControllerStaticConfig, Name: name, Value: report + ";former.role"})
		},
		"static value that only the other node applies": func(c *defaultsCluster) {
			c.apply(&metadata.ConfigureBroker{Node: 2, Name: "log.retention.ms", Value: "5"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newDefaultsCluster(t)
			c.start(1, "", "log.retention.ms=5")
			c.start(2, "", "log.retention.ms=-1")
			prepare(c)
			c.expect("retention.ms", "5")
			c.apply(c.image.Migration()...)
			c.expect("retention.ms", "-1")
		})
	}
}

func TestMigrationKeepsALowerRetentionThatEveryBrokerHas(t *testing.T) {
	c := newDefaultsCluster(t)
	for _, node := range []metadata.NodeID{1, 2} {
		c.start(node, "")
		c.apply(&metadata.ConfigureBroker{Node: node, Name: "log.retention.ms", Value: "5"})
	}
	c.apply(c.image.Migration()...)
	c.expect("retention.ms", "5")
}

func TestAHigherMinISROfANodeMakesNoPartitionUnwritable(t *testing.T) {
	c := newDefaultsCluster(t)
	c.setISR(0, 1)
	c.start(1, metadata.BrokerRole, "min.insync.replicas=2")
	c.start(2, metadata.BrokerRole, "min.insync.replicas=2")
	c.start(3, metadata.ControllerRole)
	c.expect("min.insync.replicas", "1")
	c.setISR(1, 1, 2)
	c.start(3, metadata.ControllerRole)
	c.expect("min.insync.replicas", "2")
	c.setISR(2, 1)
	c.start(3, metadata.ControllerRole)
	c.expect("min.insync.replicas", "2")
}
