//go:build unix

package alerting

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

func TestNewClusterIsHealthyOnlyWithAllVoters(t *testing.T) {
	t.Parallel()
	c := newCluster(t, testcluster.Build(t, "."), 3)
	for _, n := range c.Nodes {
		n.Launch()
	}
	var text string
	testcluster.Await(t, func() (err error) {
		text, err = c.Run("cluster", "health")
		return err
	})
	c.must(occurs(text, map[string]int{"healthy: 3 nodes": 1}))
	c.MustRun("topic", "create", "t", "--replication", "3")
}

func TestLateJournalVolumeIsOneProblemOfEachNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, testcluster.Build(t, "."), 3)
	for _, n := range c.Nodes {
		n.JournalDir = t.TempDir() + "/volume"
		c.must(os.Mkdir(n.JournalDir, 0o700))
	}
	c.Start()
	c.CreateTopic("t", 6)
	c.must(c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
	for _, n := range c.Nodes {
		n.Pause() // so that no ISR shrinks
	}
	for _, n := range c.Nodes {
		n.Kill()
		c.must(os.Rename(n.JournalDir, n.JournalDir+".away"))
		c.must(os.Mkdir(n.JournalDir, 0o700))
	}
	c.Start()
	testcluster.Await(t, func() error {
		text, _ := c.Run("cluster", "health")
		// The partitions are offline too, which is one problem for each node that has a last eligible replica.
		total := fmt.Sprintf(": %d problems\n", 3+strings.Count(text, "the last replica with all committed records, is offline"))
		return occurs(text, map[string]int{"mount that and restart": 3, "no reachable replica": 0, "the partition is offline": 6, total: 1})
	})

	for _, n := range c.Nodes {
		n.Kill()
		c.must(os.RemoveAll(n.JournalDir))
		c.must(os.Rename(n.JournalDir+".away", n.JournalDir))
	}
	c.Start()
	c.awaitHealthy()
}

func TestSecuredNodesSayWhatTheyWaitFor(t *testing.T) {
	t.Parallel()
	const listener = "listener.name.plaintext."
	c := newCluster(t, testcluster.Build(t, "."), 3, "pawl.recovery.wait.ms=3600000", "sasl.mechanism.inter.broker.protocol=PLAIN",
		"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT", listener+"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256",
		listener+`plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="p" user_a="p";`)
	c.Credentials = []kgo.Opt{kgo.SASL(plain.Auth{User: "a", Pass: "p"}.AsMechanism())}
	c.Start()
	// Voters wait only if their saved commit index covers the cluster's feature level. A later write ensures that.
	c.CreateTopic("t", 1)
	for _, n := range c.Nodes {
		n.Kill()
	}
	c.Nodes[0].Launch()
	c.Nodes[1].Launch()
	c.awaitHTTP(c.Nodes[0], "/live", 200)
	c.fails("/ready on its --http address", strings.Fields("cluster health --timeout 1s -X security.protocol=SASL_PLAINTEXT "+
		"-X sasl.mechanism=PLAIN -X sasl.username=a -X sasl.password=p")...)
	testcluster.Await(t, func() error {
		return occurs(get(c.Nodes[0], "/ready"), map[string]int{"start or reconnect voter 3; otherwise node 1 votes in": 1})
	})
	c.Nodes[2].Start()
	c.awaitHTTP(c.Nodes[0], "/ready", 200)
}
