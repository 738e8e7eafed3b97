//go:build kerberos

package kerberos

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/kerberos"

	"github.com/pawlbroker/pawl/internal/sys/process"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// startCluster runs nodes with the manual's settings, and returns the address of the last.
func startCluster(t *testing.T, r realm, pawl string, size int) (addr string) {
	var voters []string
	for i := range size {
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, freeAddress(t)))
	}
	var nodes []*process.Process
	for i := range size {
		addr = freeAddress(t)
		settings := write(t, r.block(nodeBlock, addr), fmt.Sprint("node.id=", i+1), "log.dirs="+t.TempDir(),
			"controller.quorum.voters="+strings.Join(voters, ","), "pawl.link.secrets.dir="+r.dir, "pawl.authentication.timeout.ms=30000",
			"sasl.kerberos.principal.to.local.rules=RULE:[1:$1@$0](.*@PARTNER.COM)s/@.*//,DEFAULT")
		nodes = append(nodes, serve(t, addr, pawl, "serve", "--http=", "--config", settings))
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for _, n := range nodes {
		if err := n.AwaitReady(ctx); err != nil {
			t.Fatal(err)
		}
	}
	return addr
}

// startKafka runs a broker that advertises a short host name, if the test has host names of its own.
func startKafka(t *testing.T, r realm) (addr string) {
	addr, controller := freeAddress(t), freeAddress(t)
	node := r.block(nodeBlock, addr)
	if *isolated {
		run(t, "addprinc -randkey kafka/old1.example.com\nktadd -k "+r.dir+"/node.keytab kafka/old1.example.com\n", "kadmin.local")
		addr, node = strings.Replace(addr, "localhost", "old1", 1), strings.Replace(node, "kafka/localhost", "kafka/old1.example.com", 1)
		prependConfig(t, "[libdefaults]", "dns_canonicalize_hostname = true")
	}
	settings := write(t, strings.Replace(node, "sasl.jaas", "listener.name.client.gssapi.sasl.jaas", 1),
		"process.roles=broker,controller", "node.id=1", "log.dirs="+t.TempDir(), "controller.quorum.voters=1@"+controller,
		"listeners=CLIENT://"+addr+",CONTROLLER://"+controller, "listener.security.protocol.map=CLIENT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"controller.listener.names=CONTROLLER", "inter.broker.listener.name=CLIENT", "super.users=User:admin;User:kafka;User:ANONYMOUS",
		"offsets.topic.replication.factor=1", "initial.broker.registration.timeout.ms=600000", "broker.session.timeout.ms=600000")
	run(t, "", java(t, "kafka.tools.StorageTool", "format", "--cluster-id", "cGF3bC1iZW5jaC1rYWZrYQ", "--config", settings)...)
	serve(t, addr, java(t, "kafka.Kafka", settings)...)
	return addr
}

func wantOutput(t *testing.T, want string, args ...string) {
	t.Helper()
	if got := run(t, "", args...); !strings.Contains(got, want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
}

func TestKerberos(t *testing.T) {
	pawl := *binary
	r := startRealm(t)
	addr := startCluster(t, r, pawl, 3)
	admin := "--command-config=" + write(t, r.block(clientBlock, addr))
	run(t, "", pawl, "topic", "create", "orders", "--partitions=1", "--replication=3", admin)
	run(t, "replicated\n", pawl, "produce", "orders", admin)
	run(t, "", "kinit", "-k", "-t", r.dir+"/admin.keytab", "admin")
	kcat := []string{"kcat", "-b", addr, "-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.kerberos.min.time.before.relogin=0",
		"-X", "broker.address.family=v4", "-m", "60", "-C", "-c", "1", "-t", "orders"}

	t.Run("Java", func(t *testing.T) {
		wantOutput(t, "orders:0:1", java(t, "org.apache.kafka.tools.GetOffsetShell", "--bootstrap-server", addr, "--topic", "orders", admin)...)
	})
	t.Run("kcat", func(t *testing.T) { wantOutput(t, "replicated", kcat...) })
	t.Run("franz-go", func(t *testing.T) {
		keys, cfg := must(keytab.Load(r.dir+"/admin.keytab")), must(config.Load(os.Getenv("KRB5_CONFIG")))
		auth := kerberos.Auth{Client: client.NewWithKeytab("admin", "EXAMPLE.COM", keys, cfg, client.DisablePAFXFAST(true)), Service: "kafka"}
		c := must(kgo.NewClient(kgo.SeedBrokers(addr), kgo.SASL(auth.AsMechanismWithClose())))
		defer c.Close()
		if topics, err := kadm.NewClient(c).ListTopics(t.Context()); !topics.Has("orders") {
			t.Errorf("the super user sees %v: %v", topics.Names(), err)
		}
	})
	t.Run("a command after kinit", func(t *testing.T) {
		cached := write(t, "bootstrap.servers="+addr, "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=GSSAPI")
		wantOutput(t, "orders", pawl, "topic", "list", "--command-config", cached)
	})
	t.Run("a command reaches each node's listener", func(t *testing.T) {
		for _, node := range []string{"1", "2", "3"} {
			run(t, "", pawl, "cluster", "config", "--node", node, "--set", "listener.name.client.max.connections=2468", admin)
			wantOutput(t, "2468", pawl, "cluster", "config", "--node", node, admin)
		}
	})
	t.Run("a single node advertises its name", func(t *testing.T) {
		single := startCluster(t, r, pawl, 1)
		wantOutput(t, single, pawl, "cluster", "nodes", "--command-config", write(t, r.block(clientBlock, single)))
	})
	t.Run("rotation", func(t *testing.T) {
		wantOutput(t, "kvno 3", "kadmin.local", "-q", "ktadd -k "+r.dir+"/node.keytab kafka/localhost")
		wantOutput(t, "orders", pawl, "topic", "list", admin) // with a new ticket
		wantOutput(t, "replicated", kcat...)                  // with its cached one
	})
	t.Run("link from Kafka", func(t *testing.T) {
		source := startKafka(t, r)
		login := write(t, r.block(clientBlock, source))
		run(t, "", pawl, "topic", "create", "old", "--command-config", login)
		run(t, "linked\n", pawl, "produce", "old", "--command-config", login)
		run(t, "", pawl, "link", "create", "old", "--from", source, "--from-config", login, "--dry-run", admin)
		run(t, "", pawl, "link", "create", "old", "--from", source, "--from-config", write(t, r.block(linkBlock, "")), admin)
		testcluster.Await(t, func() error {
			if topics := run(t, "", pawl, "topic", "list", admin); !strings.Contains(topics, "old") {
				return fmt.Errorf("no mirror among %s", topics)
			}
			return nil
		})
		wantOutput(t, "linked", append(kcat, "-t", "old")...)
		if *isolated {
			byAddress := []string{pawl, "topic", "list", "--command-config", login, "--brokers", strings.Replace(source, "old1", "127.0.0.2", 1)}
			wantFailure(t, "kafka/127.0.0.2@EXAMPLE.COM", byAddress...)
			prependConfig(t, "[libdefaults]", "rdns = true")
			wantOutput(t, "old", byAddress...)
		}
	})
}
