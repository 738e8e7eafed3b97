//go:build upgrade

package upgrade

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func writeDefaultsFixture(t *testing.T, release, name string) {
	root := t.TempDir()
	c := newDefaultsCluster(t, release, root, name)
	c.Start()
	c.CreateTopic("retained", 1)
	c.CreateTopic("aside", 1, "pawl.commit=quorum", "retention.ms=-1")
	producer, _, err := c.Client().ProducerID(t.Context())
	must(t, err)

	voters := c.Nodes
	former := c.Join(voters, "log.retention.ms=-1")
	c.await("cluster health", "every node applies log.retention.ms=-1")
	former.Stop()
	c.Nodes = voters
	c.await("cluster unregister 4", "unregistered")
	for sequence := range 4 {
		c.produceAt("retained", producer, sequence)
	}

	c.run("cluster config --set pawl.topic.policy.max.partitions=10")
	c.run("quota set --ip 192.0.2.1 connection_creation_rate=5")

	moves := kadm.AlterPartitionAssignmentsReq{"aside": {0: {3, 1, 2}}}
	_, err = kadm.NewClient(c.Client()).AlterPartitionAssignments(t.Context(), moves)
	must(t, err)
	c.AwaitPartition("aside", 0, func(p kadm.PartitionDetail) bool { return slices.Equal(p.Replicas, []int32{3, 1, 2}) })
	c.run("cluster elect aside 0")
	c.AwaitPartition("aside", 0, func(p kadm.PartitionDetail) bool { return p.Leader == 3 })
	c.produceAt("aside", producer, 0)
	c.produceAt("aside", producer, 1)
	// The client connects before the followers die, since a node without a controller may send it away.
	client := c.Client(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	c.CreateTopic("connected", 3)
	for partition := range int32(3) {
		must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "connected", Partition: partition}).FirstErr())
	}
	c.Nodes[0].Kill()
	c.Nodes[1].Kill()
	must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "aside", Value: []byte("doubtful")}).FirstErr())
	c.Nodes[2].Kill()
	c.Nodes = voters[:2]
	c.Start()
	c.AwaitPartition("aside", 0, func(p kadm.PartitionDetail) bool { return len(p.ISR) == 2 && p.Leader != 3 })
	c.Nodes = voters
	c.Nodes[2].Start()
	c.run("cluster config --node 2 --set cordoned.log.dirs=" + c.Nodes[1].Dir)
	c.checkDefaults()

	c.Nodes[0].Stop()
	c.Nodes[1].Kill()
	c.Nodes[2].Kill()
	must(t, os.MkdirAll("testdata/defaults", 0o755))
	writeZip(t, fmt.Sprintf("testdata/defaults/%s.zip", name), root)
}
