package gate_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

var threeNodes = []metadata.Role{bothRoles, bothRoles, bothRoles}

// loginAt logs in on a new connection, and leaves it open.
func loginAt(t *testing.T, addr string, c credential, saslFirst bool) (rawConn, error) {
	_, mechanism, err := security.Client(c.settings())
	check(t, err)
	conn := dial(t, addr, nil)
	_, err = conn.login(t, mechanism, saslFirst)
	return conn, err
}

func createTopic(n *node, replicas int16) {
	client := newClient(n.t, n.ClientOptions()...)
	defer client.Close()
	await(n.t, "the topic", func() bool {
		_, err := kadm.NewClient(client).CreateTopic(n.t.Context(), 1, replicas, map[string]*string{"min.insync.replicas": new(fmt.Sprint(replicas))}, "t")
		return err == nil || errors.Is(err, kerr.TopicAlreadyExists)
	})
}

// produce writes a record to every replica of the topic of createTopic.
func produce(n *node) {
	client := newClient(n.t, n.ClientOptions()...)
	defer client.Close()
	await(n.t, "a write", func() bool { return client.ProduceSync(n.t.Context(), &kgo.Record{Topic: "t"}).FirstErr() == nil })
}

// The steps are those of docs/operations/security.md.
func TestNodePasswordIsRotated(t *testing.T) {
	for mechanism, module := range map[string]string{"PLAIN": plainModule, "SCRAM-SHA-512": scramModule} {
		t.Run(mechanism, func(t *testing.T) {
			t.Parallel()
			jaas := "listener.name.controller." + strings.ToLower(mechanism) + ".sasl.jaas.config"
			nodes := newCluster(t, 3, threeNodes, props{
				"listener.security.protocol.map": "CLIENT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.mechanism.controller.protocol": mechanism,
				jaas: module + `username="node" password="old";`,
			})
			start(nodes...)
			awaitReady(nodes...)
			createTopic(nodes[0], 3)
			if mechanism != "PLAIN" {
				setPassword(nodes, "node", "old")
				setPassword(nodes, "node", "new")
				nodes[1].awaitLog("is not the stored one of its SCRAM user")
			}
			for _, options := range []string{`password="new" previous_password="old"`, `password="new"`} {
				for _, n := range nodes {
					n.stop()
					n.cfg.Security[jaas] = module + `username="node" ` + options + ";"
					start(n)
					awaitReady(nodes...)
					produce(n)
				}
			}
			for _, n := range nodes {
				_, err := loginAt(t, n.PeerAddr(), credential{mechanism: mechanism, user: "node", secret: "old"}, true)
				if !errors.Is(err, kerr.SaslAuthenticationFailed) {
					t.Errorf("the old password: %v", err)
				}
			}

			// An operator who omits previous_password is told about it.
			nodes[0].stop()
			nodes[0].cfg.Security[jaas] = module + `username="node" password="newer";`
			start(nodes[0])
			nodes[0].awaitLog("keep the old one as previous_password")
		})
	}
}

// The operator changes the configured passwords, but not the stored ones, and then follows the advice.
func TestConfiguredPasswordsThatDifferFromStoredOnesAreReported(t *testing.T) {
	t.Parallel()
	const jaas = "listener.name.controller.scram-sha-256.sasl.jaas.config"
	nodes := newCluster(t, 1, threeNodes[:1], props{
		"listener.security.protocol.map": "CLIENT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.mechanism.controller.protocol": "SCRAM-SHA-256",
		jaas: scramModule + `username="node" password="new" previous.password="old";`,
	}, "pawl.bootstrap.scram.users=SCRAM-SHA-256=[name=alice,password=same];SCRAM-SHA-512=[name=node,password=new]")
	n := nodes[0]
	if err := n.tryStart(); err == nil || !strings.Contains(err.Error(), "want previous_password") {
		t.Fatalf("a misspelled option: %v", err)
	}
	n.cfg.Security[jaas] = scramModule + `username="node" password="new";`
	start(n)
	awaitReady(n)
	setPassword(nodes, "alice", "same")
	setPassword(nodes, "node", "old")
	n.stop()
	start(n)
	n.awaitLog(`outdated entries","users":"node"`)
	n.awaitLog("If the stored one is the old one, run pawl user update")
	setPassword(nodes, "node", "new")
	_, err := loginAt(t, n.PeerAddr(), credential{mechanism: "SCRAM-SHA-256", user: "node", secret: "old"}, true)
	if state := n.Security().Peer.PasswordState(); state != security.PasswordCurrent || !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("state %d, and the old password: %v", state, err)
	}
}

func TestNodesOutliveTheirSessions(t *testing.T) {
	t.Parallel()
	const lifetime = time.Second
	nodes := newCluster(t, 3, threeNodes, props{
		"listener.security.protocol.map": "CLIENT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.mechanism.controller.protocol": "PLAIN",
		"listener.name.controller.plain.sasl.jaas.config": plainModule + `username="node" password="p";`,
		"connections.max.reauth.ms":                       fmt.Sprint(lifetime.Milliseconds()),
	})
	start(nodes...)
	awaitReady(nodes...)
	for round := range 2 {
		for i, n := range nodes { // two of them forward the request
			topic := kmsg.CreateTopicsRequestTopic{Topic: fmt.Sprintf("t%d-%d", round, i), NumPartitions: 1, ReplicationFactor: 1}
			resp := n.request(&kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}})
			check(t, kerr.ErrorForCode(resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode))
		}
		outlast(lifetime)
	}
}

func TestPeerListenerLimitsClients(t *testing.T) {
	t.Parallel()
	nodes := newCluster(t, 1, threeNodes[:1], props{
		"listener.security.protocol.map": "CLIENT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.mechanism.controller.protocol": "PLAIN",
		"listener.name.controller.plain.sasl.jaas.config": plainModule + `username=node password=p user_admin=p user_u0=p user_u1=p user_u2=p user_u3=p user_u4=p;`,
	}, withACLs, "super.users=User:admin", "max.connections.per.ip=130")
	start(nodes...)
	awaitReady(nodes...)
	// connections returns how many of a user's connections are served.
	connections := func(user string, attempts int) (n int) {
		for range attempts {
			conn, err := loginAt(t, nodes[0].PeerAddr(), credential{mechanism: "PLAIN", user: user, secret: "p"}, n%2 == 1)
			if err == nil { // the response to the login may be sent just before the limit closes the connection
				_, err = conn.exchange(&kmsg.ApiVersionsRequest{})
			}
			if err == nil {
				n++
			}
		}
		return n
	}
	for _, x := range []struct {
		user           string
		attempts, want int
	}{{"u0", 40, 32}, {"u1", 32, 32}, {"u2", 32, 32}, {"u3", 32, 32}, {"u4", 1, 0}} {
		if got := connections(x.user, x.attempts); got != x.want {
			t.Errorf("%s has %d connections, want %d", x.user, got, x.want)
		}
	}
	await(t, "the rejected connections to close", func() bool {
		for _, s := range nodes[0].ListenerStats() {
			if s.Name == security.PeerLabel {
				return s.Open == 128
			}
		}
		return false
	})
	if got := connections("admin", 3); got != 2 {
		t.Errorf("a super user has %d connections, want the 2 that its address has left", got)
	}
}

func TestBarredAddressHasNoConsole(t *testing.T) {
	t.Parallel()
	nodes := newCluster(t, 1, threeNodes[:1], props{"listener.security.protocol.map": "CLIENT:PLAINTEXT"},
		"max.connections.per.ip=0", "max.connections.per.ip.overrides=127.0.0.2:10")
	start(nodes...)
	awaitReady(nodes...)
	for path, want := range map[string]int{"/api/v1/topics": 403, "/debug/pprof/": 403, "/ready": 200, "/metrics": 200} {
		resp, err := http.Get("http://" + nodes[0].http.HTTP + path)
		check(t, err)
		if resp.Body.Close(); resp.StatusCode != want {
			t.Errorf("%s: status %d, want %d", path, resp.StatusCode, want)
		}
	}
}

func TestTokensAreRetriedWhileTheProviderIsDown(t *testing.T) {
	t.Parallel()
	var up atomic.Bool
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !up.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		w.Write(issuer.JWKS())
	}))
	defer provider.Close()
	nodes := newCluster(t, 1, threeNodes[:1], merged(saslSettings(t), props{"sasl.oauthbearer.jwks.endpoint.url": provider.URL}), withACLs)
	start(nodes...)
	awaitReady(nodes...)
	n, a := nodes[0], attempt{credential: credential{mechanism: "OAUTHBEARER", token: func() string { return issuer.Token("alice", nil) }}}
	try := func() [3]outcome {
		client, peer := a, a
		client.port, peer.port = clientPort, peerPort
		return [3]outcome{client.tryKafka(n, func() {}), peer.tryKafka(n, func() {}), a.tryHTTP(n)}
	}
	if got := try(); got != [3]outcome{closed, closed, closed} {
		t.Errorf("without signing keys: %v", got)
	}
	up.Store(true)
	await(t, "the keys", func() bool { return try() == [3]outcome{served, served, served} })
}

func TestPlaintextControllersAreASetting(t *testing.T) {
	t.Parallel()
	const key = "pawl.peer.plaintext.controllers"
	secured := props{
		"listener.security.protocol.map": "CLIENT:SSL,CONTROLLER:PLAINTEXT", "inter.broker.listener.name": "CLIENT",
		"ssl.truststore.certificates": string(ca.CertPEM()), "ssl.keystore.location": securitytest.File(t, ca.Issue("node").PEM()),
	}
	nodes := newCluster(t, 1, []metadata.Role{metadata.ControllerRole, metadata.BrokerRole}, secured)
	controller, broker := nodes[0], nodes[1]
	controller.cfg.Security = props{"listener.security.protocol.map": "CONTROLLER:PLAINTEXT"}
	start(controller)
	if err := broker.tryStart(); err == nil || !strings.Contains(err.Error(), key) || !strings.Contains(err.Error(), "has full access") {
		t.Fatalf("without the setting: %v", err)
	}

	// A plaintext responder at the controller's address does not turn security off.
	broker.cfg.Security[key] = "false"
	check(t, broker.cfg.Discover(t.Context(), controller.Logger()))
	start(broker)
	broker.awaitLog("SSL handshake")
	if broker.NotReady() == "" || broker.Security().Peer.Listener.PlaintextFrom != nil {
		t.Error("the broker uses plaintext")
	}
	broker.stop()

	broker.cfg.Security[key] = "true"
	start(broker)
	awaitReady(nodes...)
	broker.stop()

	// This controller is listed at one address and connects from another.
	broker.cfg.Cluster.Controllers = append(broker.cfg.Cluster.Controllers[:0:0], broker.cfg.Cluster.Controllers...)
	broker.cfg.Cluster.Controllers[0].Host = "127.0.0.3"
	controller.stop()
	controller.cfg.Cluster.Controllers = broker.cfg.Cluster.Controllers
	controller.cfg.Cluster.Listen = strings.Replace(controller.cfg.Cluster.Listen, "127.0.0.1", "127.0.0.3", 1)
	if err := controller.tryStart(); err != nil {
		if runtime.GOOS != "linux" {
			t.Skip("this system has one loopback address: ", err)
		}
		t.Fatal(err)
	}
	start(broker)
	broker.awaitLog("pawl.peer.plaintext.sources")
	broker.stop()
	broker.cfg.Security["pawl.peer.plaintext.sources"] = "127.0.0.0/30"
	start(broker)
	awaitReady(nodes...)
}
