package standalone

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

// probeAs connects to a peer listener like a node with the given settings.
func probeAs(t *testing.T, b *Broker, settings props) error {
	t.Helper()
	cfg := Config{Security: settings, Cluster: Cluster{Listen: "127.0.0.1:0"}}
	node, err := cfg.loadSecurity(nil, nil, slog.Default())
	if err != nil {
		t.Fatal(err)
	}
	_, err = probe(t.Context(), b.PeerAddr(), node.Peer)
	return err
}

func TestOnlyNodesArePeers(t *testing.T) {
	ca, issuer := securitytest.NewCA(), securitytest.NewIssuer("k")
	const protocols, mechanism = "listener.security.protocol.map", "sasl.mechanism.controller.protocol"
	for name, as := range map[string]func(user string) props{
		"SSL": func(user string) props {
			return merged(certificate(ca, user), props{protocols: "CONTROLLER:SSL", "super.users": "User:CN=alice"})
		},
		"PLAIN": func(user string) props {
			return props{protocols: "CONTROLLER:SASL_PLAINTEXT", mechanism: "PLAIN", "sasl.jaas.config": plainModule + "username=" + user + " password=p user_alice=p;"}
		},
		"inter-broker SCRAM": func(user string) props {
			return merged(certificate(ca, user), props{"security.inter.broker.protocol": "SASL_SSL", "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
				"sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required username=" + user + " password=p;"})
		},
		"OAUTHBEARER": func(user string) props {
			return props{protocols: "CONTROLLER:SASL_PLAINTEXT", mechanism: "OAUTHBEARER", "pawl.peer.principals": "User:node",
				"sasl.oauthbearer.jwks.endpoint.url": "file:" + securitytest.File(t, issuer.JWKS()), "sasl.oauthbearer.expected.issuer": "issuer",
				"sasl.oauthbearer.token.endpoint.url": "file:" + securitytest.File(t, []byte(issuer.Token(user, nil))), "sasl.oauthbearer.expected.audience": "kafka"}
		},
	} {
		t.Run(name+" before the cluster has an id", func(t *testing.T) {
			voters := places(t, 2)
			cfg := secureConfig(t, as("node"))
			cfg.Node.ID, cfg.Cluster.Controllers, cfg.ProposedClusterID = voters[0].ID, voters, "my-cluster"
			done := make(chan error)
			go func() { done <- cfg.Discover(t.Context(), slog.Default()) }()
			t.Cleanup(func() { <-done })
			learnsState := func(user string) bool {
				other := secureConfig(t, as(user))
				other.Cluster.Controllers = voters
				node, err := other.loadSecurity(nil, nil, slog.Default())
				if err != nil {
					t.Fatal(err)
				}
				_, err = probe(t.Context(), joinAddress(voters[0].Host, voters[0].Port), node.Peer)
				return errors.Is(err, errNoClusterID)
			}
			waitUntil(t, "a response to another node", func() bool { return learnsState("node") })
			if learnsState("alice") {
				t.Error("a client was accepted as a peer")
			}
		})
		t.Run(name, func(t *testing.T) {
			// A dedicated controller without a client listener, and a broker that discovers it.
			cfg := secureConfig(t, as("node"))
			cfg.Listen, cfg.Node.Role, cfg.Cluster.Listen = "", metadata.ControllerRole, "127.0.0.1:0"
			controller := startSecure(t, cfg)
			if err := probeAs(t, controller, as("node")); err != nil {
				t.Fatal(err)
			}
			if probeAs(t, controller, as("alice")) == nil || probeAs(t, controller, nil) == nil {
				t.Error("a client was accepted as a peer")
			}
			cfg = secureConfig(t, merged(as("node"), props{"pawl.peer.security.mode": "connect"}), "PLAINTEXT")
			cfg.Node, cfg.Cluster = DefaultConfig(2).Node, Cluster{Listen: "127.0.0.1:0", BootstrapServers: []string{controller.PeerAddr()}}
			if err := cfg.Discover(t.Context(), slog.Default()); err != nil {
				t.Fatal(err)
			}
			b := startSecure(t, cfg)
			waitUntil(t, "the broker to join", func() bool { return b.NotReady() == "" })
			if err := probeAs(t, b, nil); err != nil {
				t.Errorf("plaintext during a migration: %v", err)
			}
			echoRecords(t, secureClient(t, controller, nil, controller.ClientOptions()...), "t")
		})
	}
}

// awaitBrokers waits until a client's seed lists exactly the brokers that have a listener.
func awaitBrokers(t *testing.T, c *kgo.Client, listener string, brokers []*Broker) {
	t.Helper()
	defer c.Close()
	var want []string
	for _, b := range brokers {
		if addr := b.ListenerAddr(listener); addr != "" {
			want = append(want, addr)
		}
	}
	waitUntil(t, fmt.Sprint(listener, " metadata with ", want), func() bool {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), c.SeedBrokers()[0])
		return err == nil && slices.EqualFunc(resp.Brokers, want, func(b kmsg.MetadataResponseBroker, addr string) bool { return joinAddress(b.Host, b.Port) == addr })
	})
}

func TestRunningClusterIsSecuredNodeByNode(t *testing.T) {
	ca, controllers, dirs := securitytest.NewCA(), places(t, 3), []string{t.TempDir(), t.TempDir(), t.TempDir()}
	brokers := startAll(t, controllers, dirs)
	defer stopAll(t, brokers)
	clients := map[string]props{"PLAINTEXT": {"security.protocol": "PLAINTEXT"}, "SSL": certificate(ca, "alice")}
	admin := secureClient(t, brokers[0], clients["PLAINTEXT"])
	if _, err := kadm.NewClient(admin).CreateTopic(t.Context(), 1, 3, map[string]*string{"min.insync.replicas": new("3")}, "t"); err != nil {
		t.Fatal(err)
	}
	admin.Close()
	var offset int64
	for _, step := range []struct {
		mode, everywhere string
		listeners        []string
	}{{"accept", "PLAINTEXT", []string{"SSL", "PLAINTEXT"}}, {"connect", "SSL", []string{"SSL", "PLAINTEXT"}}, {"require", "SSL", []string{"SSL"}}} {
		for i, self := range controllers {
			if err := brokers[i].Shutdown(); err != nil {
				t.Fatal(err)
			}
			cfg := secureConfig(t, merged(certificate(ca, fmt.Sprint("node", i)), props{
				"listener.security.protocol.map": "CONTROLLER:SSL", "pawl.peer.security.mode": step.mode, "ssl.principal.mapping.rules": `RULE:CN=(node)\d/$1/,DEFAULT`,
			}), step.listeners...)
			membership := cfg.Node.Membership
			cfg.Node, cfg.DataDir, cfg.Cluster.Controllers = DefaultConfig(self.ID).Node, dirs[i], controllers
			cfg.Node.Membership = membership
			brokers[i] = startSecure(t, cfg)
			for _, b := range brokers {
				for _, l := range *b.listeners {
					awaitBrokers(t, secureClient(t, b, clients[l.Security.Name]), l.Security.Name, brokers)
				}
			}
			c := secureClient(t, brokers[i], clients[step.everywhere]) // the write needs all three nodes
			if r, err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 100)}).First(); err != nil || r.Offset != offset {
				t.Fatalf("%s on node %d: offset %d, %v", step.mode, self.ID, r.Offset, err)
			}
			c.Close()
			offset++
		}
	}
	if probeAs(t, brokers[0], nil) == nil {
		t.Error("plaintext peers are still accepted")
	}
}
