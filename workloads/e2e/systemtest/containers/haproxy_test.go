//go:build containers && linux

package containers

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// HAProxy runs beside the test, so the node sees it at the network's gateway. set-src stands in for distant clients.
func TestBehindHAProxy(t *testing.T) {
	long(t)
	v1, v2, blocked := testcluster.FreeAddress(t), testcluster.FreeAddress(t), testcluster.FreeAddress(t)
	node := newContainer(t)
	node.start(append(env("PAWL_PROXY_PROTOCOL_SOURCES=10.90.0.1", "PAWL_ADVERTISED_LISTENERS=PLAINTEXT://"+v2,
		"PAWL_MAX_CONNECTIONS_PER_IP_OVERRIDES=192.0.2.3:0", "PAWL_ALLOW_EVERYONE_IF_NO_ACL_FOUND=true",
		"PAWL_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer"), mainImage)...)
	secured := newCluster(t, 1, env("PAWL_PROXY_PROTOCOL_SOURCES=10.90.0.0/24")...)
	secured.secure(t)
	t.Setenv("PAWL_COMMAND_CONFIG", "")
	secured.start()
	tlsV1, tlsV2 := testcluster.FreeAddress(t), testcluster.FreeAddress(t)

	config := "global\n maxconn 100\ndefaults\n mode tcp\n timeout connect 1m\n timeout client 1m\n timeout server 1m\n"
	for i, route := range []struct{ from, to, option string }{
		{v1, node.addr(), "send-proxy"}, {v2, node.addr(), "send-proxy-v2"}, {blocked, node.addr(), "send-proxy-v2"},
		{tlsV1, secured.containers[0].addr(), "send-proxy"}, {tlsV2, secured.containers[0].addr(), "send-proxy-v2"},
	} {
		config += fmt.Sprintf("listen route%d\n bind %s\n tcp-request connection set-src ipv4(192.0.2.%[1]d)\n server node %[3]s %s check inter 200 fall 100\n",
			i+1, route.from, route.to, route.option)
	}
	path := t.TempDir() + "/haproxy.cfg"
	must(t, os.WriteFile(path, []byte(config), 0o600))
	haproxy := exec.CommandContext(t.Context(), "haproxy", "-db", "-f", path)
	haproxy.Stderr = t.Output()
	must(t, haproxy.Start())
	t.Cleanup(func() { haproxy.Wait() })

	c := testcluster.Attach(t, pawl, v2)
	c.AwaitOutput("192.0.2.2", "cluster", "clients")
	must(t, c.Client(kgo.SeedBrokers(v1)).Ping(t.Context()))
	c.AwaitOutput("192.0.2.1", "cluster", "clients")

	for topic, allowedHost := range map[string]string{"open": "192.0.2.2", "closed": "10.90.0.1"} {
		c.CreateTopic(topic, 1)
		c.MustRun("acl", "create", "--principal=User:*", "--host="+allowedHost, "--operation=all", "--topic="+topic)
		err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr()
		if (err == nil) != (topic == "open") {
			t.Errorf("writing to a topic that allows only %s: %v", allowedHost, err)
		}
	}
	node.awaitLog(`denied.*192\.0\.2\.`)

	if out, _ := try(pawl, "topic", "list", "--brokers", blocked); !strings.Contains(out, "connection limit") || strings.Contains(out, "missing?") {
		t.Errorf("a client above its connection limit is told: %s", out)
	}
	node.awaitLog(`192\.0\.2\.3.*max\.connections\.per\.ip`)

	secured.tls.ServerName = secured.containers[0].ip
	for _, addr := range []string{tlsV1, tlsV2} {
		must(t, secured.Client(kgo.SeedBrokers(addr)).Ping(t.Context()))
	}
	if log := node.log() + secured.containers[0].log(); strings.Contains(log, "PROXY") || strings.Contains(log, "authentication failed") {
		t.Errorf("the health checks were logged:\n%s", log)
	}
}
