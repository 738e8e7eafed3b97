package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
	"github.com/pawlbroker/pawl/broker/wire"
)

// The files in testdata/kafka have the settings of Kafka's sample properties files and Docker
// Compose examples. A line [host] begins a node, and the lines before the first apply to all.
// Upper-case keys are variables, publish=outer:inner is a port mapping, and the rest is
// server.properties.

// exampleNode is one node of an example.
type exampleNode struct {
	host  string
	lines []string
	dir   string
	cmd   *exec.Cmd
	out   *output
}

// get returns the last value of a key, preferring its variable.
func (n *exampleNode) get(key string) (value string) {
	for _, name := range []string{key, "KAFKA_" + strings.ToUpper(strings.ReplaceAll(key, ".", "_"))} {
		for _, line := range n.lines {
			if v, ok := strings.CutPrefix(line, name+"="); ok {
				value = v
			}
		}
	}
	return value
}

// example runs nodes on loopback, with their hosts, ports and paths mapped.
type example struct {
	t       *testing.T
	ctx     context.Context
	nodes   []*exampleNode
	addrs   map[string]string // by the host:port in the example
	secrets string
	tls     *tls.Config
}

func loadExample(t *testing.T, name string) *example {
	text, err := os.ReadFile(filepath.Join("testdata/kafka", name))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	e := &example{t: t, ctx: ctx, addrs: map[string]string{}, secrets: t.TempDir()}
	sections := strings.Split(string(text), "[")
	for _, section := range sections[1:] {
		host, own, _ := strings.Cut(section, "]")
		n := &exampleNode{host: host, lines: strings.Fields(sections[0] + own), dir: t.TempDir()}
		for _, line := range n.lines {
			if ports, ok := strings.CutPrefix(line, "publish="); ok {
				outer, inner, _ := strings.Cut(ports, ":")
				e.addrs["localhost:"+outer] = e.address(n, ":"+inner)
			}
		}
		e.nodes = append(e.nodes, n)
	}
	e.writeSecrets()
	return e
}

// writeSecrets writes one certificate for all nodes and clients, as the examples have.
func (e *example) writeSecrets() {
	const password = "abcdefgh"
	ca := securitytest.NewCA()
	pair := ca.Issue("node").PEM()
	for name, content := range map[string]string{
		"kafka01.keystore.jks": string(pair), "kafka.truststore.jks": string(ca.CertPEM()),
		"kafka_keystore_creds": password + "\n", "kafka_ssl_key_creds": password + "\n", "kafka_truststore_creds": password + "\n",
	} {
		e.check(os.WriteFile(filepath.Join(e.secrets, name), []byte(content), 0o600))
	}
	certificate, err := tls.X509KeyPair(pair, pair)
	e.check(err)
	e.tls = &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool()}
	e.tls.RootCAs.AppendCertsFromPEM(ca.CertPEM())
}

func (e *example) check(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

// address maps a host:port in a node's settings to a free loopback address.
func (e *example) address(n *exampleNode, addr string) string {
	if strings.HasPrefix(addr, ":") {
		addr = n.host + addr
	}
	if e.addrs[addr] == "" {
		e.addrs[addr] = fmt.Sprint("127.0.0.1:", freeBase(e.t, 1))
	}
	return e.addrs[addr]
}

var exampleAddress = regexp.MustCompile(`[\w-]*:\d{4,5}`)

func (e *example) mapped(n *exampleNode, line string) string {
	line = exampleAddress.ReplaceAllStringFunc(line, func(addr string) string { return e.address(n, addr) })
	secret := "=" + e.secrets + "/"
	return strings.NewReplacer("=/tmp/", "="+n.dir+"/", "=/etc/kafka/secrets/", secret, "_FILENAME=", "_FILENAME"+secret, "_CREDENTIALS=", "_CREDENTIALS"+secret).Replace(line)
}

// start runs a node. If it has variables, its file is mounted as in a container.
func (e *example) start(n *exampleNode) {
	var environ, file []string
	for _, line := range n.lines {
		if line[0] <= 'Z' {
			environ = append(environ, e.mapped(n, line))
		} else if !strings.HasPrefix(line, "publish=") {
			file = append(file, e.mapped(n, line))
		}
	}
	if n.get("listeners") == "" {
		file = append(file, e.mapped(n, "listeners=PLAINTEXT://:9092"))
	}
	config := filepath.Join(n.dir, "server.properties")
	e.check(os.WriteFile(config, []byte(strings.Join(file, "\n")), 0o600))
	if len(environ) > 0 {
		config, environ = "../../deploy/container.properties", append(environ, "PAWL_CONFIG_DIR="+n.dir)
	}
	cmd := program(e.ctx, e.t, "serve", "--http=", "--config", config)
	n.cmd, n.out = cmd, new(output)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(cmd.Env, environ...), n.out, n.out
	e.check(cmd.Start())
	e.t.Cleanup(func() {
		cmd.Process.Kill()
		if cmd.Wait(); e.t.Failed() {
			e.t.Logf("node %s:\n%s", n.get("node.id"), n.out.text())
		}
	})
}

func (e *example) await(condition func() error) {
	e.t.Helper()
	for err := condition(); err != nil; err = condition() {
		select {
		case <-e.ctx.Done():
			e.t.Fatal(err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (e *example) awaitReady(n *exampleNode) {
	e.await(func() error {
		if out := n.out.text(); strings.Contains(out, "\nready\n") {
			return nil
		} else if regexp.MustCompile(`(?m)^pawl( serve)?:`).MatchString(out) {
			e.t.Fatal("a node has failed")
		}
		return fmt.Errorf("node %s is not ready", n.get("node.id"))
	})
}

// brokers returns the nodes that clients see.
func (e *example) brokers() []*exampleNode {
	return slices.DeleteFunc(slices.Clone(e.nodes), func(n *exampleNode) bool { return n.get("process.roles") == "controller" })
}

// client connects to the listener that a node advertises as localhost.
func (e *example) client(n *exampleNode) *kgo.Client {
	listener := []string{"", "PLAINTEXT", "localhost:9092"}
	for _, found := range regexp.MustCompile(`(\w+)://(localhost:\d+)`).FindAllStringSubmatch(n.get("advertised.listeners"), -1) {
		if found[1] != "CONTROLLER" {
			listener = found
		}
	}
	opts := []kgo.Opt{kgo.SeedBrokers(e.address(n, listener[2])), kgo.MetadataMinAge(20 * time.Millisecond), kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t")}
	if listener[1] == "SSL" {
		opts = append(opts, kgo.DialTLSConfig(e.tls))
	}
	client, err := kgo.NewClient(opts...)
	e.check(err)
	e.t.Cleanup(client.Close)
	return client
}

// awaitOneCluster waits until every broker lists all brokers under the same cluster id.
func (e *example) awaitOneCluster() {
	id := e.nodes[0].get("CLUSTER_ID")
	for _, n := range e.brokers() {
		admin := kadm.NewClient(e.client(n))
		e.await(func() error {
			m, err := admin.BrokerMetadata(e.ctx)
			if id == "" {
				id = m.Cluster
			}
			if err != nil || m.Cluster != id || len(m.Brokers) != len(e.brokers()) {
				return fmt.Errorf("cluster %s has brokers %v, error %v; want %d in %s", m.Cluster, m.Brokers, err, len(e.brokers()), id)
			}
			return nil
		})
	}
}

// replicate writes a record to every broker, and reads the first.
func (e *example) replicate() {
	replicas, client := len(e.brokers()), e.client(e.brokers()[0])
	kadm.NewClient(client).CreateTopic(e.ctx, 1, int16(replicas), map[string]*string{"min.insync.replicas": new(strconv.Itoa(replicas))}, "t") // it may exist
	e.await(func() error { return client.ProduceSync(e.ctx, kgo.StringRecord("hello")).FirstErr() })
	if records := client.PollRecords(e.ctx, 1).Records(); len(records) != 1 || string(records[0].Value) != "hello" {
		e.t.Fatalf("consumed %v", records)
	}
}

func (e *example) startAll() {
	for _, n := range e.nodes {
		e.start(n)
	}
	for _, n := range e.nodes {
		e.awaitReady(n)
	}
}

func (e *example) restart(n *exampleNode) {
	n.cmd.Process.Kill()
	n.cmd.Wait()
	e.start(n)
	e.awaitReady(n)
}

// acceptPlaintextControllers sees a broker stop with the setting and its risk, and follows that advice.
func (e *example) acceptPlaintextControllers() {
	first := e.brokers()[0]
	e.start(first)
	if err := first.cmd.Wait(); err == nil || !strings.Contains(first.out.text(), "pawl.peer.plaintext.controllers: required") || !strings.Contains(first.out.text(), "has full access") {
		e.t.Fatal("without the setting: ", err)
	}
	for _, n := range e.brokers() {
		n.lines = append(n.lines, "PAWL_PEER_PLAINTEXT_CONTROLLERS=true")
	}
}

func TestKafkasExamplesStartTheirClusters(t *testing.T) {
	files, err := os.ReadDir("testdata/kafka")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		t.Run(file.Name(), func(t *testing.T) {
			e := loadExample(t, file.Name())
			if file.Name() == "compose-cluster-isolated-ssl" {
				e.acceptPlaintextControllers()
			}
			e.startAll()
			e.awaitOneCluster()
			e.replicate()
			if n := e.brokers()[0]; n.get("process.roles") == "broker" { // its peer port changes
				e.restart(n)
				e.replicate()
			}
		})
	}
}

func TestABrokerThatFormedItsOwnClusterKeepsItsData(t *testing.T) {
	e := loadExample(t, "broker-controller-bootstrap")
	e.nodes = e.brokers()
	n, lines := e.nodes[0], e.nodes[0].lines
	n.lines = slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return strings.HasPrefix(line, "controller.quorum") })
	e.startAll()
	e.replicate()
	n.lines = lines
	e.restart(n)
	e.replicate()
}

func TestBrokersAcceptPlaintextOnlyIfTheyAreToldTo(t *testing.T) {
	acceptsPlaintext := func(e *example, n *exampleNode) bool {
		conn, err := net.Dial("tcp", regexp.MustCompile(`peers.listener=(\S+)`).FindStringSubmatch(n.out.text())[1])
		e.check(err)
		defer conn.Close()
		conn.Write(wire.AppendRequest(nil, 0, "test", &wire.PeerHello{Node: wire.NoPeer}))
		_, err = io.ReadFull(conn, make([]byte, wire.PrefixSize))
		return err == nil
	}
	for name, want := range map[string]bool{"compose-cluster-isolated-ssl": true, "compose-cluster-combined-ssl": false} {
		t.Run(name, func(t *testing.T) {
			e, broker := loadExample(t, name), loadExample(t, "compose-cluster-isolated-ssl").brokers()[0]
			broker.host, broker.lines = "extra", append(broker.lines, "KAFKA_CONTROLLER_QUORUM_VOTERS="+e.nodes[0].get("controller.quorum.voters"),
				"KAFKA_ADVERTISED_LISTENERS=SSL-INTERNAL://extra:19093,SSL://extra:9093", fmt.Sprint("PAWL_PEER_PLAINTEXT_CONTROLLERS=", want))
			e.nodes = append(e.nodes[:3], broker)
			e.startAll()
			if got := acceptsPlaintext(e, broker); got != want {
				t.Errorf("the broker accepts plaintext from the controllers' host: %v", got)
			}
		})
	}
}
