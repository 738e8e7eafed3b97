//go:build interop

package interop

import (
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

// documentedSettings returns the properties blocks of a section of docs/operations/security.md.
func documentedSettings(t *testing.T, heading string, count int) (blocks []string) {
	page, err := os.ReadFile("../../../../docs/operations/security.md")
	check(t, err)
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, match := range regexp.MustCompile("(?s)```properties\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) != count {
		t.Fatalf("section %q has %d properties blocks, want %d", heading, len(blocks), count)
	}
	return blocks
}

// localize returns a function that puts a node's addresses and files into documented settings.
func localize(auth *authority, n *testcluster.Node, secureAddr string) func(block string) []string {
	replacer := strings.NewReplacer("node1.example.com:9092", n.Addr, "node1.example.com:9094", secureAddr, "CHANGE-ME", passwordOf("admin"),
		"/etc/pawl/ca.pem", auth.trustStore, "/etc/pawl/node.pem", auth.keyStore(fmt.Sprint("node", n.ID)))
	return func(block string) (settings []string) {
		for line := range strings.Lines(strings.TrimSpace(replacer.Replace(block))) {
			settings = append(settings, strings.TrimSpace(line))
		}
		return settings
	}
}

// TestSecureNewCluster uses the server and client properties of docs/operations/security.md.
func TestSecureNewCluster(t *testing.T) {
	auth, c := newAuthority(t), testcluster.New(t, binary, 3)
	for _, n := range c.Nodes {
		n.Settings = append(n.Settings, localize(auth, n, n.Addr)(documentedSettings(t, "Securing a new cluster", 1)[0])...)
	}
	c.Start()
	pawl := pawlCommand(t, "", localize(auth, c.Nodes[0], c.Nodes[0].Addr)(documentedSettings(t, "Clients", 1)[0]))
	c.Credentials = auth.franzOptions(adminLogin)
	c.CreateTopic("orders", 3)
	pawl("hello\n", "produce orders")
	wantMatch(t, "consume", pawl("", "consume orders --count 1"), "^hello$")
	c.StopAndCheck()
}

// TestSecureRunningCluster follows the rolling restarts of docs/operations/security.md under load.
func TestSecureRunningCluster(t *testing.T) {
	auth, c := newAuthority(t), testcluster.New(t, binary, 3)
	steps, plaintextAddrs := documentedSettings(t, "Securing a running cluster", 3), c.Addrs()
	var secureAddrs []string
	var settingsOf []func(string) []string
	for i, n := range c.Nodes {
		secureAddrs = append(secureAddrs, testcluster.FreeAddress(t))
		settingsOf = append(settingsOf, localize(auth, n, secureAddrs[i]))
	}
	roll := func(step string, load *traffic.Producer) {
		for i, n := range c.Nodes {
			n.Stop()
			n.Settings = append(n.Settings, settingsOf[i](step)...)
			n.Start()
			c.AwaitInSync()
			awaitProgress(load)
		}
	}
	c.Start()
	plaintextLoad := startLoad(t, c, "before")
	roll(steps[0], plaintextLoad)
	for _, user := range []string{"admin", "alice"} {
		pawlCommand(t, plaintextAddrs[0], nil)(passwordOf(user), "user create "+user)
	}
	roll(steps[1], plaintextLoad)

	pawlCommand(t, secureAddrs[0], auth.javaProperties(adminLogin))("", "acl create --principal alice --producer --consumer --topic after --group *")
	c.CreateTopic("barrier", 1) // a node that knows this topic has the ACLs
	for i, n := range c.Nodes {
		n.Addr = secureAddrs[i]
	}
	c.Credentials = auth.franzOptions(login{protocol: "SASL_SSL", mechanism: "SCRAM-SHA-512", user: "alice"})
	alice, secureLoad := kadm.NewClient(c.Client()), startLoad(t, c, "after")
	groups := traffic.StartGroups(t, c, secureLoad.Topic)
	c.Credentials = auth.franzOptions(adminLogin)
	verifyLoad(plaintextLoad)
	roll(steps[2], secureLoad)
	verifyLoad(secureLoad, groups...)

	if _, err := alice.DeleteTopic(t.Context(), "after"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("deleting a topic without the ACL: %v", err)
	}
	for i, n := range c.Nodes {
		for _, addr := range []string{plaintextAddrs[i], n.Addr} {
			if conn, err := net.Dial("tcp", addr); err == nil {
				if _, err := conformance.RoundTrip(conn, kmsg.NewPtrMetadataRequest()); err == nil {
					t.Errorf("node %d serves plaintext clients at %s", n.ID, addr)
				}
				conn.Close()
			}
		}
	}
	c.StopAndCheck()
}
