package gate_test

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/admin"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/sys/ports"
)

type props = security.Properties

const (
	modules     = "org.apache.kafka.common.security."
	plainModule = modules + "plain.PlainLoginModule required "
	scramModule = modules + "scram.ScramLoginModule required "
	withACLs    = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	bothRoles   = metadata.Role("")
	// patience bounds every wait.
	patience = 2 * time.Minute
)

func merged(all ...props) props {
	sum := props{}
	for _, p := range all {
		maps.Copy(sum, p)
	}
	return sum
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t testing.TB, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for " + what)
		}
	}
}

// node is a broker in this process, with its HTTP server and its log.
type node struct {
	t   *testing.T
	cfg standalone.Config
	*standalone.Broker
	http *admin.Servers

	mu  sync.Mutex
	log bytes.Buffer
}

// newCluster configures nodes with these roles, of which the first ones vote. Brokers have one
// client listener, named CLIENT. settings are key=value.
func newCluster(t *testing.T, voters int, roles []metadata.Role, secured props, settings ...string) (nodes []*node) {
	var configs []metadata.Config
	for _, setting := range append(settings, "pawl.recovery.wait.ms=0") {
		name, value, _ := strings.Cut(setting, "=")
		configs = append(configs, metadata.Config{Name: name, Value: value})
	}
	var peers []wire.Peer
	for i := range roles {
		peers = append(peers, wire.Peer{ID: metadata.NodeID(i + 1), Host: "127.0.0.1", Port: int32(ports.ForTest(t))})
	}
	for i, role := range roles {
		cfg := standalone.DefaultConfig(peers[i].ID)
		cfg.DataDir, cfg.ClusterID, cfg.Listen, cfg.Node.Role = t.TempDir(), "Z2F0ZS10ZXN0LWNsdXN0ZQ", "", role
		cfg.Security = merged(props{"connection.failed.authentication.delay.ms": "0"}, secured)
		cfg.Cluster = standalone.Cluster{Controllers: peers[:voters], Listen: fmt.Sprint("127.0.0.1:", peers[i].Port)}
		cfg.Node.Membership.ShutdownTimeout = 300 * time.Millisecond
		if role != metadata.ControllerRole {
			cfg.Listeners = []standalone.Listener{{Name: "CLIENT", Listen: "127.0.0.1:0"}}
		}
		var err error
		cfg.Node.Broker, err = metadata.NewBrokerConfig(configs)
		check(t, err)
		n := &node{t: t, cfg: cfg}
		t.Cleanup(func() {
			if n.stop(); t.Failed() {
				t.Logf("node %d:\n%s", cfg.Node.ID, n.logged())
			}
		})
		nodes = append(nodes, n)
	}
	return nodes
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

func (n *node) awaitLog(text string) {
	n.t.Helper()
	await(n.t, "the log line "+text, func() bool { return strings.Contains(n.logged(), text) })
}

// audited returns the lines of the audit log.
func (n *node) audited() (lines []map[string]any) {
	for text := range strings.Lines(n.logged()) {
		var line map[string]any
		if check(n.t, json.Unmarshal([]byte(text), &line)); line["audit"] != nil {
			lines = append(lines, line)
		}
	}
	return lines
}

func (n *node) tryStart() (err error) {
	if n.Broker, err = standalone.Start(n.cfg, slog.New(slog.NewJSONHandler(n, nil))); err == nil {
		n.http, err = admin.Start(n.Broker, admin.Addresses{HTTP: "127.0.0.1:0"}, admin.Config{TLS: n.cfg.Security["pawl.http.tls"] != ""}, n.Logger())
	}
	return err
}

func (n *node) stop() {
	if n.Broker != nil {
		n.http.Close()
		n.Shutdown()
		n.Broker = nil
	}
}

func start(nodes ...*node) {
	for _, n := range nodes {
		check(n.t, n.tryStart())
	}
}

func awaitReady(nodes ...*node) {
	for _, n := range nodes {
		await(n.t, fmt.Sprint("node ", n.cfg.Node.ID), func() bool { return n.NotReady() == "" })
	}
}

func newClient(t testing.TB, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.MetadataMinAge(10*time.Millisecond))...)
	check(t, err)
	t.Cleanup(client.Close)
	return client
}

// request sends an administrative request with the node's own permissions.
func (n *node) request(req kmsg.Request) kmsg.Response {
	client := newClient(n.t, n.ClientOptions()...)
	defer client.Close()
	resp, err := client.SeedBrokers()[0].Request(n.t.Context(), req)
	check(n.t, err)
	return resp
}

// setPassword sets a user's password for both SCRAM mechanisms, or deletes the user, and waits
// until the running nodes have the change.
func setPassword(nodes []*node, user, password string) {
	n := nodes[0]
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		req, salt := &kmsg.AlterUserSCRAMCredentialsRequest{}, []byte("salt of "+password)
		if password == "" {
			req.Deletions = []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: user, Mechanism: int8(mechanism)}}
		} else {
			req.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{
				Name: user, Mechanism: int8(mechanism), Iterations: 4096, Salt: salt, SaltedPassword: salted(mechanism, password, salt),
			}}
		}
		check(n.t, kerr.ErrorForCode(n.request(req).(*kmsg.AlterUserSCRAMCredentialsResponse).Results[0].ErrorCode))
		for _, other := range nodes {
			await(n.t, "the password of "+user, func() bool {
				if other.Broker == nil {
					return true
				}
				image, _ := other.Metadata()
				c, exists := image.SCRAMCredential(user, metadata.SCRAMMechanism(mechanism))
				return exists == (password != "") && (!exists || bytes.Equal(c.Salt, salt))
			})
		}
	}
}

// rawConn is a Kafka connection whose requests the test orders itself.
type rawConn struct{ net.Conn }

func dial(t testing.TB, addr string, cfg *tls.Config) rawConn {
	conn, err := net.Dial("tcp", addr)
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(patience))
	if cfg != nil {
		cfg = cfg.Clone()
		cfg.ServerName = "localhost"
		return rawConn{tls.Client(conn, cfg)}
	}
	return rawConn{conn}
}

// exchange sends a request of a version without tagged fields.
func (c rawConn) exchange(req kmsg.Request) (kmsg.Response, error) {
	if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 0)); err != nil {
		return nil, err
	}
	var size uint32
	if err := binary.Read(c, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(c, frame); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	return resp, resp.ReadFrom(frame[4:])
}
