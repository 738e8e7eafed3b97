package disaster

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestBrokersDefaultsApplyBesideADedicatedController(t *testing.T) {
	t.Parallel()
	c := commands{newCluster(t, 1), t}
	controller := c.Nodes[0]
	controller.Settings = append(controller.Settings, "process.roles=controller",
		"pawl.peer.listen="+controller.PeerAddr, "controller.quorum.voters=1@"+controller.PeerAddr)
	c.Start()
	for range 2 {
		c.Join(c.Nodes[:1], "process.roles=broker", "default.replication.factor=2", "num.partitions=4", "min.insync.replicas=2")
	}
	c.Nodes = c.Nodes[1:]
	c.expect(0, "topic create orders")
	c.AwaitPartition("orders", 3, func(p kadm.PartitionDetail) bool { return len(p.ISR) == 2 })
	if out := c.expect(0, "cluster health"); strings.Contains(out, "defaults-differ") {
		t.Errorf("a controller without the settings counts as a difference:\n%s", out)
	}

	c.Nodes[1].Stop()
	c.Nodes = c.Nodes[:1]
	c.AwaitPartition("orders", 0, func(p kadm.PartitionDetail) bool { return len(p.ISR) == 1 && p.Leader == 2 })
	client := c.Client(kgo.DisableIdempotentWrite(), kgo.RecordRetries(1))
	err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr()
	if !errors.Is(err, kerr.NotEnoughReplicas) {
		t.Errorf("a write with one in-sync replica: %v, want %v", err, kerr.NotEnoughReplicas)
	}
}
