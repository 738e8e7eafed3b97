package httpproxy_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/admin"
	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/sys/ports"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for " + what)
		}
	}
}

// node is a broker in this process with its HTTP servers and its log.
type node struct {
	*standalone.Broker
	servers *admin.Servers
	stop    func()

	mu  sync.Mutex
	log bytes.Buffer
}

func (n *node) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.log.Write(p)
}

func (n *node) logged() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.log.String()
}

// cluster's embedded caller is an anonymous one at the first node.
type cluster struct {
	caller
	nodes  []*node
	client *kgo.Client // may do everything
	admin  *kadm.Client
}

func newCluster(t *testing.T, size int, security map[string]string, settings ...string) *cluster {
	var configs []metadata.Config
	for _, setting := range append(settings, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0") {
		name, value, _ := strings.Cut(setting, "=")
		configs = append(configs, metadata.Config{Name: name, Value: value})
	}
	peers := freePeers(t, size)
	c := &cluster{}
	for _, peer := range peers {
		cfg := standalone.DefaultConfig(peer.ID)
		cfg.DataDir, cfg.Listeners, cfg.Security = t.TempDir(), []standalone.Listener{{Name: "PLAINTEXT", Listen: "127.0.0.1:0"}}, security
		cfg.Node.Membership.ShutdownTimeout = 500 * time.Millisecond
		if size > 1 {
			cfg.ClusterID, cfg.Cluster.Controllers = "cHJveHktdGVzdC1jbHVzdA", peers
		}
		var err error
		cfg.Node.Broker, err = metadata.NewBrokerConfig(configs)
		check(t, err)
		n := &node{}
		n.Broker, err = standalone.Start(cfg, slog.New(slog.NewTextHandler(n, nil)))
		check(t, err)
		n.servers, err = admin.Start(n.Broker, admin.Addresses{HTTP: "127.0.0.1:0", Proxy: "127.0.0.1:0"}, admin.Config{TLS: security["pawl.http.tls"] != ""}, n.Logger())
		check(t, err)
		n.stop = sync.OnceFunc(func() {
			n.servers.Drain()
			n.Shutdown()
			n.servers.Close()
		})
		t.Cleanup(n.stop)
		c.nodes = append(c.nodes, n)
	}
	for _, n := range c.nodes {
		await(t, "a node to be ready", func() bool { return n.NotReady() == "" })
	}
	c.caller = caller{t: t, http: &http.Client{Transport: &http.Transport{ExpectContinueTimeout: time.Minute, DisableKeepAlives: true}}, url: "http://" + c.nodes[0].servers.Proxy}
	c.client = c.newClient()
	c.admin = kadm.NewClient(c.client)
	return c
}

func freePeers(t *testing.T, count int) (peers []wire.Peer) {
	for i := range count {
		peers = append(peers, wire.Peer{ID: metadata.NodeID(i + 1), Host: "127.0.0.1", Port: int32(ports.ForTest(t))})
	}
	return peers
}

func (c *cluster) newClient(options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))
	client, err := kgo.NewClient(append(c.nodes[0].ClientOptions(), options...)...)
	check(c.t, err)
	c.t.Cleanup(client.Close)
	return client
}

// awaitImage waits until the metadata of all nodes meets a condition.
func (c *cluster) awaitImage(what string, done func(metadata.Image) bool) {
	c.t.Helper()
	for _, n := range c.nodes {
		await(c.t, what, func() bool {
			image, _ := n.Metadata()
			return done(image)
		})
	}
}

// createTopic creates a topic with a replica on each node. settings are key=value.
func (c *cluster) createTopic(name string, partitions int32, settings ...string) {
	c.t.Helper()
	configs := map[string]*string{}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		configs[key] = &value
	}
	created, err := c.admin.CreateTopic(c.t.Context(), partitions, int16(len(c.nodes)), configs, name)
	check(c.t, err)
	c.awaitImage("the topic", func(image metadata.Image) bool {
		_, ok := image.TopicByID(metadata.TopicID(created.ID))
		return ok
	})
}

// committed returns a group's offset in partition 0, or -1.
func (c *cluster) committed(group, topic string) int64 {
	c.t.Helper()
	offsets, err := c.admin.FetchOffsets(c.t.Context(), group)
	check(c.t, err)
	if o, ok := offsets.Lookup(topic, 0); ok {
		return o.At
	}
	return -1
}

// caller sends requests to a proxy.
type caller struct {
	t       *testing.T
	http    *http.Client
	url     string
	headers [][2]string
}

func (c caller) with(name, value string) caller {
	c.headers = append(c.headers[:len(c.headers):len(c.headers)], [2]string{name, value})
	return c
}

func (c caller) in(format string) caller {
	mediaType := "application/vnd.kafka." + format + ".v2+json"
	return c.with("Content-Type", mediaType).with("Accept", mediaType)
}

func (c caller) at(path string) caller {
	c.url += path
	return c
}

func (c caller) send(method, url, body string) (*http.Response, []byte) {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.t.Context(), method, url, strings.NewReader(body))
	check(c.t, err)
	req.Header.Set("Content-Type", "application/vnd.kafka.v2+json")
	for _, h := range c.headers {
		req.Header.Set(h[0], h[1])
	}
	// The proxy rejects an oversized body unread and closes the connection, which can reset a client that is still
	// sending. So ask first, as curl does.
	if len(body) > 256<<10 {
		req.Header.Set("Expect", "100-continue")
	}
	req.Host = req.Header.Get("Host")
	resp, err := c.http.Do(req)
	check(c.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(c.t, err)
	return resp, text
}

// text returns the response of a URL that is not the proxy's.
func (c caller) text(url string) string {
	c.t.Helper()
	_, text := c.send("GET", url, "")
	return string(text)
}

// do sends a request such as "GET /topics", and checks the response against the OpenAPI description.
func (c caller) do(request, body string) (status int, response string) {
	c.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	resp, text := c.send(method, c.url+path, body)
	checkDescribed(c.t, resp, text)
	return resp.StatusCode, strings.TrimSpace(string(text))
}

// expect checks that the status, a space and the response contain want.
func (c caller) expect(request, body, want string) string {
	c.t.Helper()
	status, response := c.do(request, body)
	if got := fmt.Sprint(status, " ", response); !strings.Contains(got, want) {
		c.t.Fatalf("%s %.200s:\n got %.1000s\nwant %s", request, body, got, want)
	}
	return response
}

// fails checks the error_code of a request.
func (c caller) fails(request, body string, code int) {
	c.t.Helper()
	c.expect(request, body, fmt.Sprintf(`%.3s {"error_code":%d,`, fmt.Sprint(code), code))
}

// produce checks the results, which are partition@offset or an error code.
func (c caller) produce(path, body, want string) {
	c.t.Helper()
	text := c.expect("POST "+path, body, "200 {")
	var resp struct {
		Offsets []struct {
			Partition, Offset int
			Code              int `json:"error_code"`
		}
	}
	check(c.t, json.Unmarshal([]byte(text), &resp))
	var results []string
	for _, o := range resp.Offsets {
		if o.Code != 0 {
			results = append(results, fmt.Sprint(o.Code))
		} else {
			results = append(results, fmt.Sprint(o.Partition, "@", o.Offset))
		}
	}
	if got := strings.Join(results, " "); got != want {
		c.t.Fatalf("%s: got %s, want %s\n%.2000s", path, got, want, text)
	}
}

// values returns the values of a response with records.
func (c caller) values(path string) (values []string) {
	c.t.Helper()
	var records []struct{ Value json.RawMessage }
	check(c.t, json.Unmarshal([]byte(c.expect("GET "+path, "", "200 [")), &records))
	for _, r := range records {
		values = append(values, string(r.Value))
	}
	return values
}

func (c caller) expectValues(path, want string) {
	c.t.Helper()
	if got := strings.Join(c.values(path), " "); got != want {
		c.t.Fatalf("%s: got %.1000s, want %.1000s", path, got, want)
	}
}

// newInstance creates a consumer of JSON from the earliest offset, and returns a caller at its base_uri.
func (c caller) newInstance(group string, autoCommit bool) caller {
	c.t.Helper()
	var resp struct {
		URI string `json:"base_uri"`
	}
	body := fmt.Sprintf(`{"format":"JSON","auto.offset.reset":"earliest","auto.commit.enable":"%t","consumer.request.timeout.ms":30000}`, autoCommit)
	check(c.t, json.Unmarshal([]byte(c.expect("POST /consumers/"+group, body, "200 {")), &resp))
	c.url = resp.URI
	return c
}

// records returns the body that produces some values.
func records(values ...string) string {
	return `{"records":[{"value":` + strings.Join(values, `},{"value":`) + `}]}`
}
