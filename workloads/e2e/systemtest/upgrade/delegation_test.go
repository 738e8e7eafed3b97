package upgrade

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// newDelegationCluster configures one node with a journal volume, for the data of feature level 19:
//
//   - "journaled" has four records, of which the last two are only in the journal.
//   - Alice has a delegation token, whose id and HMAC are in the file "token".
//   - The SASL listener has a dynamic connection limit, and the share group "workers" a backoff.
func newDelegationCluster(t *testing.T, binary, root, name string) *cluster {
	const century = "3153600000000"
	settings := append([]string{
		"delegation.token.secret.key=fixture", "delegation.token.expiry.time.ms=" + century, "delegation.token.max.lifetime.ms=" + century,
	}, fixtureSettings...)
	c := newCluster(t, binary, 1, metadata.FloorLevel, fixtureAddresses(t, name+"-delegation"), settings...)
	c.Nodes[0].Dir, c.Nodes[0].JournalDir = filepath.Join(root, "node1"), filepath.Join(root, "journals")
	return c
}

func TestReleasedTokensAndJournalVolume(t *testing.T) {
	archives, err := filepath.Glob("testdata/delegation/*.zip")
	if len(archives) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	binary := testcluster.Build(t, ".")
	for _, archive := range archives {
		name := strings.TrimSuffix(filepath.Base(archive), ".zip")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := unzip(t, archive)
			c := newDelegationCluster(t, binary, root, name)
			c.prepareArchive(name)
			c.Start()
			c.checkDelegation(root)
			c.upgrade()
			c.killAll()
			c.Nodes[0].JournalDir = ""
			c.Start()
			c.checkDelegation(root)
			c.StopAndCheck()
		})
	}
}

// checkDelegation checks that the running node has the state that newDelegationCluster describes.
func (c *cluster) checkDelegation(root string) {
	c.awaitOffsets("journaled", 0, 1, 2, 3)
	c.await("cluster config", "listener.name.client.max.connections")
	c.await("group config workers", "exponential")
	token, err := os.ReadFile(filepath.Join(root, "token"))
	must(c.t, err)
	id, hmac, _ := strings.Cut(string(token), " ")
	login := scram.Auth{User: id, Pass: base64.StdEncoding.EncodeToString([]byte(hmac)), IsToken: true}
	topics, err := c.saslAdmin(login).ListTopics(c.t.Context(), "journaled")
	must(c.t, err)
	must(c.t, topics.Error())
}

func (c *cluster) saslAdmin(login scram.Auth) *kadm.Client {
	return kadm.NewClient(c.Client(kgo.SeedBrokers(c.saslAddrs...), kgo.SASL(login.AsSha512Mechanism())))
}
