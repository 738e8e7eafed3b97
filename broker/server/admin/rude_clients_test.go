package admin

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/sys/ports"
	"github.com/pawlbroker/pawl/internal/testutil/longtest"
	"github.com/pawlbroker/pawl/internal/testutil/rudehttp"
)

// patternSet is a console.Mux that records its patterns.
type patternSet map[string]bool

func (s patternSet) Handle(pattern string, _ http.Handler) { s[pattern] = true }

func (s patternSet) HandleFunc(pattern string, _ func(http.ResponseWriter, *http.Request)) {
	s[pattern] = true
}

// describedPatterns returns the routes in a service's OpenAPI description. The registry generates that from its route
// table, and the proxy's tests compare the two.
func (f *fixture) describedPatterns(service http.Handler) patternSet {
	f.handler = service
	var description struct{ Paths map[string]map[string]any }
	f.check(json.Unmarshal([]byte(f.expect("/openapi.json", 200, `"paths"`)), &description))
	patterns := patternSet{}
	for path, methods := range description.Paths {
		delete(methods, "parameters")
		for method := range methods {
			patterns[strings.ToUpper(method)+" "+path] = true
		}
	}
	return patterns
}

func TestScriptCoversEveryRoute(t *testing.T) {
	f := newFixture(t, "PLAINTEXT", nil)
	s := newSite(f.broker, Config{}, newAuthority(f.broker), quiet)
	defer s.close()
	registered := patternSet{}
	s.register(registered)
	for port, unused := range map[rudehttp.Port]patternSet{
		rudehttp.Admin:    registered,
		rudehttp.Registry: f.describedPatterns(s.service("registry", "", s.registryHandler())),
		rudehttp.Proxy:    f.describedPatterns(s.service("proxy", "", s.proxyHandler())),
	} {
		mux := http.NewServeMux()
		for pattern := range unused {
			mux.Handle(pattern, http.NotFoundHandler())
		}
		for _, step := range rudehttp.Script {
			if words := strings.Fields(step.Request); step.Port == port {
				_, pattern := mux.Handler(httptest.NewRequest(words[0], words[1], nil))
				if pattern == "" {
					t.Errorf("%s has no route", step.Request)
				}
				delete(unused, pattern)
			}
		}
		for pattern := range unused {
			t.Errorf("add a request for %s to rudehttp.Script", pattern)
		}
	}
}

func TestRudeClientsFailAlone(t *testing.T) {
	longtest.Skip(t)
	earlier := goleak.IgnoreCurrent()
	t.Cleanup(func() { eventually(t, func() error { return goleak.Find(earlier) }) })
	nodes := newHTTPCluster(t)
	target := nodes[0]
	client := func(name string, host byte) *rudehttp.Client {
		c := rudehttp.New(target.addrs, rudehttp.Dialer(host), name, "password")
		eventually(t, func() error { return c.SetUp(t.Context()) })
		return c
	}
	polite, rude := client("polite", 1), client("rude", 2)
	// On an overloaded machine, or during a failover, a client may have to try again. No other failure is allowed.
	expectServed := func() {
		t.Helper()
		eventually(t, func() error {
			err := polite.Behave(t.Context())
			if errors.Is(err, rudehttp.ErrRetriable) {
				t.Log(err)
			} else if err != nil {
				t.Fatal(err)
			}
			return err
		})
	}

	t.Log("each route in turn")
	crowdSize := 200
	if testing.Short() {
		crowdSize = 10 // the floods below still have hundreds of connections to each port
	}
	var sweep sync.WaitGroup
	t.Cleanup(sweep.Wait)
	sweep.Go(func() { rude.Sweep(t.Context(), crowdSize) })
	expectServed()
	sweep.Wait()

	// flood replaces the connections of the previous flood.
	hangUp := func() {}
	defer func() { hangUp() }()
	flood := func() {
		hangUp()
		hangUp = rude.Flood(t.Context())
	}

	t.Log("the node pauses")
	resume := target.Pause()
	flood()
	flood()
	resume(false)
	expectServed()

	t.Log("the other nodes hang and crash in turn")
	for _, n := range nodes[1:] {
		kill := n.Pause()
		flood()
		kill(true)
		n.stop()
		eventually(t, func() error {
			image, _ := target.Metadata()
			if b, _ := image.Broker(n.cfg.Node.ID); !b.Fenced {
				return fmt.Errorf("node %d is not fenced", b.Node)
			}
			return nil
		})
		n.start()
		awaitInSync(nodes)
	}
	expectServed()

	t.Log("the node stops and starts")
	flood()
	if err := target.stop(); err != nil {
		t.Error(err)
	}
	others := []func(bool){nodes[1].Pause(), nodes[2].Pause()} // which keeps the node in its startup
	target.start()
	flood()
	for _, resume := range others {
		resume(false)
	}
	awaitInSync(nodes)
	expectServed()
}

// eventually polls a condition until it returns nil.
func eventually(t testing.TB, condition func() error) {
	t.Helper()
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(20 * time.Millisecond) {
		if err := condition(); err == nil {
			return
		} else if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// httpNode is a broker with all HTTP ports, which it keeps across restarts.
type httpNode struct {
	*standalone.Broker
	t     *testing.T
	cfg   standalone.Config
	addrs map[rudehttp.Port]string
	stop  func() error
}

// newHTTPCluster starts three nodes that require a login.
func newHTTPCluster(t *testing.T) (nodes []*httpNode) {
	address := func() string { return ports.Address(ports.ForTest(t)) }
	var peers []wire.Peer
	for id := range metadata.NodeID(3) {
		peers = append(peers, wire.Peer{ID: id + 1, Host: "127.0.0.1", Port: int32(ports.ForTest(t))})
	}
	settings, err := metadata.NewBrokerConfig([]metadata.Config{
		{Name: "default.replication.factor", Value: "3"},
		{Name: "offsets.topic.num.partitions", Value: "3"},
		{Name: "group.initial.rebalance.delay.ms", Value: "0"},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, peer := range peers {
		cfg := standalone.DefaultConfig(peer.ID)
		cfg.DataDir, cfg.Cluster.Controllers, cfg.Node.Broker = t.TempDir(), peers, settings
		cfg.Node.Membership.ShutdownTimeout = 500 * time.Millisecond // the last nodes cannot hand over their leaderships
		cfg.Listeners = []standalone.Listener{{Name: "SASL_PLAINTEXT", Listen: address()}}
		cfg.Security = map[string]string{
			"sasl.enabled.mechanisms": "PLAIN",
			"listener.name.sasl_plaintext.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required " +
				`user_polite="password" user_rude="password";`,
		}
		n := &httpNode{t: t, cfg: cfg, addrs: map[rudehttp.Port]string{rudehttp.Admin: address(), rudehttp.Registry: address(), rudehttp.Proxy: address()}}
		n.start()
		nodes = append(nodes, n)
	}
	awaitInSync(nodes)
	return nodes
}

func (n *httpNode) start() {
	b, err := standalone.Start(n.cfg, slog.New(slog.NewTextHandler(n, &slog.HandlerOptions{Level: slog.LevelWarn})))
	if err != nil {
		n.t.Fatal(err)
	}
	addrs := Addresses{HTTP: n.addrs[rudehttp.Admin], Registry: n.addrs[rudehttp.Registry], Proxy: n.addrs[rudehttp.Proxy]}
	servers, err := Start(b, addrs, Config{ConsoleWrite: true}, b.Logger())
	if err != nil {
		n.t.Fatal(errors.Join(err, b.Shutdown()))
	}
	stop := sync.OnceValue(func() error {
		defer servers.Close()
		servers.Drain()
		return b.Shutdown()
	})
	n.Broker, n.stop = b, stop
	n.t.Cleanup(func() { stop() })
}

func awaitInSync(nodes []*httpNode) {
	for _, n := range nodes {
		eventually(n.t, func() error {
			risks, _ := n.RestartEffects()
			if reasons := n.NotReady() + strings.Join(risks, ""); reasons != "" {
				return errors.New(reasons)
			}
			return nil
		})
	}
}

// Write receives the node's log, which has the panics that net/http has recovered.
func (n *httpNode) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("panic")) {
		n.t.Errorf("node %d: %s", n.cfg.Node.ID, line)
	}
	return len(line), nil
}
