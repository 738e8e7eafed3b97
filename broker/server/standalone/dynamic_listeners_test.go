package standalone

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/recording"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/codec"
)

// tlsNode is a node whose SSL listener a test changes through its plaintext one.
type tlsNode struct {
	*Broker
	t      *testing.T
	cfg    Config
	ca     *securitytest.KeyPair
	stores string
	admin  *kadm.Client
	output bytes.Buffer // the log
}

func newTLSNode(t *testing.T, settings ...metadata.Config) *tlsNode {
	n := &tlsNode{t: t, ca: securitytest.NewCA(), stores: t.TempDir()}
	n.cfg = secureConfig(t, props{
		"ssl.keystore.location": securitytest.File(t, n.ca.Issue("static").PEM()), "pawl.ssl.stores.dir": n.stores,
		"ssl.truststore.location": securitytest.File(t, n.ca.CertPEM()), "ssl.client.auth": "requested",
		"listener.security.protocol.map": "SCRAM:PLAINTEXT",
	}, "PLAINTEXT", "SSL", "SCRAM")
	n.cfg.Record = Record{Dir: t.TempDir(), MaxBytes: 1 << 30}
	var err error
	n.cfg.Node.Broker, err = metadata.NewBrokerConfig(settings)
	n.check(err)
	n.launch()
	<-n.Ready()
	return n
}

func (n *tlsNode) check(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *tlsNode) launch() {
	b, err := Start(n.cfg, slog.New(slog.NewTextHandler(&n.output, &slog.HandlerOptions{Level: slog.LevelDebug})))
	n.check(err)
	n.t.Cleanup(func() { b.Shutdown() })
	n.Broker, n.admin = b, kadm.NewClient(secureClient(n.t, b, props{"security.protocol": "PLAINTEXT"}))
}

// alter sets listener.name.KEY on the nodes, or cluster-wide. An empty value deletes it.
func (n *tlsNode) alter(key, value string, nodes ...int32) error {
	change := kadm.AlterConfig{Name: "listener.name." + key, Value: &value}
	if value == "" {
		change.Op = kadm.DeleteConfig
	}
	results, err := n.admin.AlterBrokerConfigs(n.t.Context(), []kadm.AlterConfig{change}, nodes...)
	n.check(err)
	if r := results[0]; r.Err != nil {
		return fmt.Errorf("%w: %s", r.Err, r.ErrMessage)
	}
	return nil
}

func (n *tlsNode) store(name string, content []byte) string {
	path := filepath.Join(n.stores, name)
	n.check(os.WriteFile(path, content, 0o600))
	return path
}

// dial leaves the connection open, and returns the name in the listener's certificate, or "" after a failure.
func (n *tlsNode) dial() string {
	conn, err := tls.Dial("tcp", n.ListenerAddr("SSL"), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		return ""
	}
	n.t.Cleanup(func() { conn.Close() })
	return conn.ConnectionState().PeerCertificates[0].Subject.CommonName
}

func (n *tlsNode) awaitCertificate(name string) {
	n.t.Helper()
	waitUntil(n.t, "the certificate "+name, func() bool { return n.dial() == name })
}

func TestDynamicStores(t *testing.T) {
	n := newTLSNode(t)
	const location = "ssl.ssl.keystore.location"
	n.check(n.alter(location, n.store("new.pem", n.ca.Issue("new").PEM()), 1))
	n.awaitCertificate("new")
	n.check(n.Shutdown())
	n.launch()
	if got := n.dial(); got != "new" {
		t.Errorf("the first certificate after a restart is %q", got)
	}
	n.check(n.alter(location, "", 1))
	n.awaitCertificate("static")
	n.check(n.alter(location, n.cfg.Security["ssl.keystore.location"], 1))

	other := securitytest.NewCA()
	trusts := func(ca *securitytest.KeyPair) bool {
		login := merged(certificate(ca, "alice"), props{"ssl.truststore.certificates": string(n.ca.CertPEM())})
		return secureClient(t, n.Broker, login, kgo.RequestRetries(0)).Ping(t.Context()) == nil
	}
	n.check(n.alter("ssl.ssl.truststore.certificates", string(other.CertPEM()), 1))
	waitUntil(t, "the new CA", func() bool { return trusts(other) })
	if trusts(n.ca) {
		t.Error("the replaced CA is still trusted")
	}
}

func TestDynamicStoresRejectBadInput(t *testing.T) {
	n := newTLSNode(t)
	outside := securitytest.File(t, n.ca.Issue("outside").PEM())
	n.check(os.Symlink(outside, filepath.Join(n.stores, "link")))
	expired := n.ca.Issue("old", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) })
	const location, confined = "ssl.ssl.keystore.location", "within its pawl.ssl.stores.dir"
	for _, c := range []struct{ key, value, want string }{
		{location, n.store("expired", expired.PEM()), "expired at"},
		{location, n.store("text", []byte("text")), "not a PEM"},
		{location, n.store("keyless", n.ca.CertPEM()), "0 private keys"},
		{location, outside, confined},
		{location, outside + ".missing", confined},
		{location, n.stores + "/../file", confined},
		{location, "${env:STORE}", confined},
		{location, filepath.Join(n.stores, "link"), "escapes"},
		{"ssl.ssl.keystore.key", "${file:" + outside + ":key}", "not resolved"},
		{"ssl.ssl.keystore.key", "-----BEGIN ENCRYPTED PRIVATE KEY-----", "unencrypted"},
		{"ssl.max.connections", "0", "at least 1"},
		{"typo.max.connections", "1", "no listener"},
		{"plaintext.ssl.keystore.type", "PEM", "does not use TLS"},
	} {
		if err := n.alter(c.key, c.value, 1); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s=%.80s: got %v, want %s", c.key, c.value, err, c.want)
		}
	}
	results, err := n.admin.AlterBrokerConfigsState(t.Context(), []kadm.AlterConfig{{Name: "listener.name." + location, Value: &outside}}, 1)
	n.check(err)
	if results[0].Err != kerr.InvalidRequest {
		t.Errorf("AlterConfigs: got %v", results[0].Err)
	}
	if err := n.alter("typo.max.connections", "1"); !strings.Contains(fmt.Sprint(err), "no broker") {
		t.Errorf("a cluster-wide limit of an unknown listener: got %v", err)
	}
	if stored := n.listenerSettings(); len(stored) > 0 {
		t.Errorf("stored %v", stored)
	}
	if got := n.dial(); got != "static" {
		t.Errorf("the listener serves %q", got)
	}
}

func TestDynamicStoresAreNotReadForOtherNodesOrDeniedClients(t *testing.T) {
	n := newTLSNode(t, metadata.Config{Name: "authorizer.class.name", Value: "org.apache.kafka.metadata.authorizer.StandardAuthorizer"})
	for node, want := range map[string]string{"1": "may not alter", "2": "send the request to it"} {
		check := listenerCheck{broker: n.Broker, client: wire.RequestContext{Principal: "User:alice"}}
		check.add("listener.name.ssl.ssl.keystore.location", new(filepath.Join(n.stores, "missing")))
		if err := check.finish(kmsg.ConfigResourceTypeBroker, node); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("node %s: got %v, want %s", node, err, want)
		}
	}
}

func TestDynamicListenerLimits(t *testing.T) {
	n := newTLSNode(t)
	n.check(n.alter("ssl.max.connections", "1"))
	n.awaitCertificate("static")
	if n.dial() != "" {
		t.Error("the cluster's limit of 1 admits a second connection")
	}
	n.check(n.alter("ssl.max.connections", "2", 1))
	if n.dial() == "" {
		t.Error("the node's limit of 2 rejects a second connection")
	}
	n.check(n.alter("ssl.max.connection.creation.rate", "7", 1))
	if _, rate := n.security.Listeners[1].Limits(); rate != 7 {
		t.Errorf("the rate is %d, want 7", rate)
	}
}

func TestDynamicSecretsStayHidden(t *testing.T) {
	n := newTLSNode(t)
	key := string(n.ca.Issue("inline").PEM())
	n.check(n.alter("ssl.ssl.keystore.key", key, 1))
	n.check(n.alter("ssl.ssl.key.password", "hunter2a", 1))
	n.check(n.alter("ssl.ssl.key.password", "hunter2b", 1)) // a replay cannot tell the two apart
	n.check(n.alter("scram.max.connections", "5"))          // not a secret, despite its name
	configs, err := n.admin.DescribeBrokerConfigs(t.Context(), 1)
	n.check(err)
	described, _ := json.Marshal(configs)
	if !bytes.Contains(described, []byte("listener.name.ssl.ssl.keystore.key")) {
		t.Error("DescribeConfigs omits the key's name")
	}
	n.check(n.Shutdown())
	n.launch()
	n.awaitCertificate("inline")
	n.check(n.Shutdown())

	outputs := map[string][]byte{"DescribeConfigs": described, "the log": n.output.Bytes(), "a dump": fmt.Append(nil, n.links.image.Load().Records())}
	recordings, _ := filepath.Glob(filepath.Join(n.cfg.Record.Dir, "*"+recording.Suffix))
	if len(recordings) != 2 {
		t.Fatalf("recordings: %v", recordings)
	}
	for _, path := range recordings {
		file, err := os.ReadFile(path)
		n.check(err)
		for rest := file; len(rest) > 0; {
			const headerBytes = 12 // of a compressed block
			end := headerBytes + binary.BigEndian.Uint32(rest)
			items, err := codec.Decompress(codec.Snappy, rest[headerBytes:end], 1<<30)
			n.check(err)
			outputs[path], rest = append(outputs[path], items...), rest[end:]
		}
		if !bytes.Contains(outputs[path], []byte("ssl.ssl.key.password")) {
			t.Errorf("%s cannot be searched: it lacks even the setting's name", path)
		}
		_, err = recording.Replay(bufio.NewReader(bytes.NewReader(file)), nil)
		n.check(err)
	}
	for name, output := range outputs {
		for _, secret := range []string{"hunter2", strings.Split(key, "\n")[2]} {
			if bytes.Contains(output, []byte(secret)) {
				t.Errorf("%s contains %s", name, secret)
			}
		}
	}
}
