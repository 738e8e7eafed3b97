package upgrade

import (
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/sys/ports"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// withoutLogins is the last level without users and ACLs.
const withoutLogins = 4

// cluster is a test cluster that a release bootstrapped. It uses the features of that release.
type cluster struct {
	*testcluster.Cluster
	t         *testing.T
	level     metadata.FeatureLevel // the newest that the release supports
	saslAddrs []string              // by node; empty if the release has no logins

	isMigrated bool // the release is below the floor
	isHeld     bool // the migration must suspend cleanup
}

// newCluster configures a cluster whose client and peer addresses come from address.
// If the release has ACLs, each node also gets a SASL listener, and plaintext
// clients are super users.
func newCluster(t *testing.T, binary string, size int, level metadata.FeatureLevel, address func() string, settings ...string) *cluster {
	var addrs [][3]string // reserved first, so that they are released after the nodes have ended
	for range size {
		addrs = append(addrs, [3]string{address(), address(), address()})
	}
	c := &cluster{Cluster: testcluster.New(t, binary, size, settings...), t: t, level: level}
	var voters []string
	for i, n := range c.Nodes {
		n.Addr, n.PeerAddr = addrs[i][0], addrs[i][1]
		voters = append(voters, fmt.Sprintf("%d@%s", n.ID, n.PeerAddr))
	}
	for i, n := range c.Nodes {
		if size > 1 {
			n.Settings = append(n.Settings, "controller.quorum.voters="+strings.Join(voters, ","))
		}
		if c.hasTransactions() {
			n.Settings = append(n.Settings, "transaction.state.log.num.partitions=2", "transaction.max.timeout.ms=3600000")
		}
		if c.hasSecurity() {
			addr := addrs[i][2]
			c.saslAddrs = append(c.saslAddrs, addr)
			n.Settings = append(n.Settings, fmt.Sprintf("listeners=PLAINTEXT://%s,CLIENT://%s", n.Addr, addr),
				"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
				"sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512", "super.users=User:ANONYMOUS",
				"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
		}
	}
	return c
}

func (c *cluster) hasCleanup() bool      { return c.level >= 2 }
func (c *cluster) hasTransactions() bool { return c.level >= 3 }
func (c *cluster) hasSecurity() bool     { return c.level > withoutLogins }

// upgrade ends a migration, raises the feature level and waits until every node reports the newest.
func (c *cluster) upgrade() {
	c.t.Helper()
	c.endHold()
	for _, n := range c.Nodes {
		n.Flags = nil
	}
	c.t.Log(c.MustRun("cluster", "upgrade"))
	testcluster.Await(c.t, func() error {
		for _, n := range c.Nodes {
			if level, err := finalizedLevel(c.t, c.Cluster, n); err != nil || level != metadata.NewestLevel {
				return fmt.Errorf("node %d is at level %d, want %d: %v", n.ID, level, metadata.NewestLevel, err)
			}
		}
		return nil
	})
}

func finalizedLevel(t *testing.T, c *testcluster.Cluster, n *testcluster.Node) (metadata.FeatureLevel, error) {
	client := c.Client()
	defer client.Close()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "test", "1"
	resp, err := req.RequestWith(t.Context(), client.Broker(int(n.ID)))
	if err != nil {
		return 0, err
	}
	for _, f := range resp.FinalizedFeatures {
		if f.Name == metadata.FeatureName {
			return metadata.FeatureLevel(f.MaxVersionLevel), nil
		}
	}
	return 1, nil
}

// fixtureAddresses returns the same sequence of addresses for a fixture in every run,
// because its nodes dial the peer addresses that they have stored. The ports lie
// between those of testcluster.FreeAddress and the kernel's ephemeral range. A UDP
// socket reserves them, so a concurrent run of the same fixture waits.
func fixtureAddresses(t *testing.T, name string) func() string {
	const firstPort, blocks, portsPerBlock = 30000, 300, 9
	port := firstPort + crc32.ChecksumIEEE([]byte(name))%blocks*portsPerBlock
	var reservations ports.Reservations
	t.Cleanup(reservations.Release)
	return func() string {
		testcluster.Await(t, func() error { return reservations.Reserve(int(port)) })
		addr := ports.Address(int(port))
		port++
		return addr
	}
}
