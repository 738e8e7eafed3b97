//go:build upgrade

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// writeQuorumFixture kills all nodes twice, the second time while a follower trails.
func writeQuorumFixture(t *testing.T, release, name string) {
	root := t.TempDir()
	c := newQuorumCluster(t, release, root, name)
	c.Start()
	producer, _, err := c.Client().ProducerID(t.Context())
	must(t, err)
	place := func(topic string, replicas ...int32) {
		moves := kadm.AlterPartitionAssignmentsReq{topic: {0: replicas}}
		_, err := kadm.NewClient(c.Client()).AlterPartitionAssignments(t.Context(), moves)
		must(t, err)
		c.AwaitPartition(topic, 0, func(p kadm.PartitionDetail) bool { return slices.Equal(p.Replicas, replicas) })
		c.AwaitInSync(topic)
	}

	c.CreateTopic("unverified", 1, "min.insync.replicas=2")
	c.CreateTopic("skipped", 1, "remote.storage.enable=true", "segment.bytes=1024",
		"local.retention.bytes=1000000", "min.insync.replicas=2")
	for _, topic := range []string{"unverified", "skipped"} {
		place(topic, 1, 2)
		for sequence := range 4 {
			c.produceAt(topic, producer, sequence)
		}
	}
	testcluster.Await(t, func() error {
		_, err := os.Stat(filepath.Join(root, "store", remotelog.Prefix))
		return err
	})
	c.killAll()
	c.startWithoutNode1()
	c.AwaitPartition("unverified", 0, func(p kadm.PartitionDetail) bool { return p.Leader == 2 && len(p.ISR) == 1 })
	c.Nodes[0].Start()
	c.AwaitInSync()
	place("skipped", 1, 2, 3)

	c.CreateTopic("quorum", 1, "pawl.commit=quorum")
	place("quorum", 1, 2, 3)
	c.run("cluster elect quorum 0")
	c.AwaitPartition("quorum", 0, func(p kadm.PartitionDetail) bool { return p.Leader == 1 })
	for sequence := range 4 {
		if sequence == 2 {
			c.Nodes[1].Kill()
		}
		if r := c.Produce(c.Nodes[0], "quorum", 0, fixtureBatch(producer, sequence)); r.ErrorCode != 0 {
			t.Fatalf("error code %d; run this again", r.ErrorCode)
		}
	}
	c.Nodes[0].Kill()
	c.Nodes[2].Kill()
	c.checkQuorumFiles()
	must(t, os.MkdirAll("testdata/quorum", 0o755))
	writeZip(t, fmt.Sprintf("testdata/quorum/%s.zip", name), root)
}
