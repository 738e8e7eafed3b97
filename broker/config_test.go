package broker_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Validate rejects settings that the nodes could not agree on.
func TestInvalidConfigIsRejected(t *testing.T) {
	for want, spoil := range map[string]func(*broker.Config){
		"node.id":          func(c *broker.Config) { c.ID = -1 },
		"cluster.id":       func(c *broker.Config) { c.ClusterID = "" },
		"checkpoint bytes": func(c *broker.Config) { c.CheckpointBytes = 0 },
		"snapshot entries": func(c *broker.Config) { c.SnapshotEntries = 0 },
		fmt.Sprint("bootstrap feature level ", metadata.FloorLevel-1):  func(c *broker.Config) { c.BootstrapLevel = metadata.FloorLevel - 1 },
		fmt.Sprint("bootstrap feature level ", metadata.NewestLevel+1): func(c *broker.Config) { c.BootstrapLevel = metadata.NewestLevel + 1 },
		"lease of 500.000001ms": func(c *broker.Config) { c.Membership.Lease = controller.LongestLease + time.Nanosecond },
		"pawl.offsets.max.abandoned.groups has no effect with offsets.retention.minutes": func(c *broker.Config) {
			c.Broker, _ = metadata.NewBrokerConfig([]metadata.Config{{Name: "offsets.retention.minutes", Value: "1"}, {Name: "pawl.offsets.max.abandoned.groups", Value: "5"}})
		},
		"replica.fetch.wait.max.ms": func(c *broker.Config) { c.Fetcher.MaxWait = c.Partition.MaxLag + time.Millisecond },
	} {
		cfg := broker.DefaultConfig(1, "cluster")
		if err := cfg.Validate(); err != nil {
			t.Fatal(err)
		}
		spoil(&cfg)
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}

func TestValidConfigIsAccepted(t *testing.T) {
	for name, change := range map[string]func(*broker.Config){
		"newest level":         func(c *broker.Config) { c.BootstrapLevel = metadata.NewestLevel },
		"retention of offsets": onlySetting(1, "offsets.retention.minutes=5"),
		"limit of groups":      onlySetting(1, "pawl.offsets.max.abandoned.groups=5"),
	} {
		cfg := broker.DefaultConfig(1, "cluster")
		change(&cfg)
		if err := cfg.Validate(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
