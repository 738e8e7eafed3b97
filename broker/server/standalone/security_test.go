package standalone

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
	"github.com/pawlbroker/pawl/broker/server/tcp"
)

type props = security.Properties

const plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule required "

func merged(all ...props) props {
	sum := props{}
	for _, p := range all {
		maps.Copy(sum, p)
	}
	return sum
}

func password(mechanism, user, password string) props {
	return props{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.username": user, "sasl.password": password}
}

func certificate(ca *securitytest.KeyPair, name string) props {
	return props{"security.protocol": "SSL", "ssl.truststore.certificates": string(ca.CertPEM()), "ssl.keystore.key": string(ca.Issue(name).PEM())}
}

// secureConfig is a node with listeners that are named after their protocols.
func secureConfig(t testing.TB, settings props, protocols ...string) Config {
	cfg := DefaultConfig(1)
	cfg.DataDir, cfg.Security = t.TempDir(), merged(props{"connection.failed.authentication.delay.ms": "0"}, settings)
	cfg.Node.Membership.ShutdownTimeout = 300 * time.Millisecond
	for _, name := range protocols {
		cfg.Listeners = append(cfg.Listeners, Listener{Name: name, Listen: "127.0.0.1:0"})
	}
	return cfg
}

func startSecure(t testing.TB, cfg Config) *Broker {
	t.Helper()
	b, err := Start(cfg, slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Shutdown() })
	return b
}

func secureClient(t testing.TB, b *Broker, settings props, more ...kgo.Opt) *kgo.Client {
	t.Helper()
	options, err := security.ClientOptions(settings)
	if err != nil {
		t.Fatal(err)
	}
	options = append(options, kgo.SeedBrokers(b.ListenerAddr(settings["security.protocol"])), kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(20*time.Millisecond))
	c, err := kgo.NewClient(append(options, more...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func waitUntil(t testing.TB, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for " + what)
		}
	}
}

func statsOf(b *Broker, name string) tcp.ListenerStats {
	for _, s := range b.ListenerStats() {
		if s.Name == name {
			return s
		}
	}
	return tcp.ListenerStats{}
}

// echoRecords produces records around the sizes of TLS records and batches, and reads them.
func echoRecords(t *testing.T, c *kgo.Client, topic string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var want [][]byte
	for _, size := range []int{1, 16 << 10, 900_000, 270_000} {
		value := make([]byte, size)
		rand.Read(value)
		if err := c.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		want = append(want, value)
	}
	c.AddConsumeTopics(topic)
	var got [][]byte
	for len(got) < len(want) && ctx.Err() == nil {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, r.Value) })
	}
	if !slices.EqualFunc(got, want, bytes.Equal) {
		t.Fatalf("%s: the %d records read differ from those written", topic, len(got))
	}
}

func TestEveryProtocolAndMechanism(t *testing.T) {
	ca, issuer := securitytest.NewCA(), securitytest.NewIssuer("k")
	b := startSecure(t, secureConfig(t, merged(certificate(ca, "node"), props{
		"listener.name.ssl.ssl.client.auth": "required", "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		"sasl.jaas.config": plainModule + `user_alice="secret";`, "sasl.oauthbearer.jwks.endpoint.url": "file:" + securitytest.File(t, issuer.JWKS()),
		"sasl.oauthbearer.expected.issuer": "issuer", "sasl.oauthbearer.expected.audience": "kafka",
	}), "SSL", "SASL_PLAINTEXT", "SASL_SSL"))
	internal := secureClient(t, b, nil, b.ClientOptions()...)
	echoRecords(t, internal, "internal")
	altered, err := kadm.NewClient(internal).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{
		{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"},
		{User: "a=b,c", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "secret"},
	})
	if err != nil || altered.Error() != nil {
		t.Fatal(err, altered.Error())
	}
	bearer := func(token string) props {
		return props{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER", "sasl.oauthbearer.token": token}
	}
	overTLS := props{"security.protocol": "SASL_SSL", "ssl.truststore.certificates": string(ca.CertPEM())}
	for i, settings := range []props{
		certificate(ca, "alice"), password("PLAIN", "alice", "secret"), password("SCRAM-SHA-256", "bob", "secret"),
		merged(password("SCRAM-SHA-512", "a=b,c", "secret"), overTLS), merged(bearer(issuer.Token("carol", nil)), overTLS),
	} {
		echoRecords(t, secureClient(t, b, settings), fmt.Sprint("topic", i))
	}
	for _, pair := range [][2]props{
		{password("PLAIN", "alice", "wrong"), password("PLAIN", "nobody", "secret")},
		{password("SCRAM-SHA-256", "bob", "wrong"), password("SCRAM-SHA-256", "a=b,c", "secret")},
		{bearer("junk"), bearer(securitytest.NewIssuer("k").Token("carol", nil))},
	} {
		first, second := secureClient(t, b, pair[0]).Ping(t.Context()), secureClient(t, b, pair[1]).Ping(t.Context())
		if !errors.Is(first, kerr.SaslAuthenticationFailed) || fmt.Sprint(first) != fmt.Sprint(second) {
			t.Errorf("%s: got %v and %v, want the same failure", pair[0]["sasl.mechanism"], first, second)
		}
	}
	for name, c := range map[string]*kgo.Client{
		"no certificate": secureClient(t, b, merged(certificate(ca, "x"), props{"ssl.keystore.key": ""})),
		"another CA":     secureClient(t, b, merged(certificate(ca, "x"), props{"ssl.keystore.key": string(securitytest.NewCA().Issue("x").PEM())})),
		"no TLS":         secureClient(t, b, nil, kgo.SeedBrokers(b.ListenerAddr("SSL"))),
		"no SASL":        secureClient(t, b, nil, kgo.SeedBrokers(b.ListenerAddr("SASL_PLAINTEXT"))),
	} {
		if c.Ping(t.Context()) == nil {
			t.Errorf("%s: served", name)
		}
	}
	if secret, _ := (scramStore{b.node, b.metadataDir.DirectoryID}).Decoy(""); len(bytes.ReplaceAll(secret, []byte{0}, nil)) < 16 {
		t.Errorf("the decoy secret %x can be guessed", secret)
	}
	for _, user := range []string{"alice", "bob"} {
		id, err := b.Security().CheckPassword(user, "secret")
		if _, wrong := b.Security().CheckPassword(user, "wrong"); err != nil || id.Principal != "User:"+user || wrong == nil {
			t.Errorf("%s: got %v, %v and %v", user, id, err, wrong)
		}
	}
}

var plainUser = props{"sasl.enabled.mechanisms": "PLAIN", "sasl.jaas.config": plainModule + `user_alice="secret";`}

func TestClientReauthenticates(t *testing.T) {
	b := startSecure(t, secureConfig(t, merged(plainUser, props{"connections.max.reauth.ms": "1200"}), "SASL_PLAINTEXT"))
	c := secureClient(t, b, password("PLAIN", "alice", "secret"))
	waitUntil(t, "re-authentications", func() bool {
		if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		return statsOf(b, "SASL_PLAINTEXT").Reauthenticated >= 2
	})
}

func silentConn(t *testing.T, addr string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func awaitClose(t *testing.T, conn net.Conn) {
	t.Helper()
	conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadAll(conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the connection stays open")
	}
}

func TestUnauthenticatedConnectionsAreBounded(t *testing.T) {
	b := startSecure(t, secureConfig(t, merged(plainUser, certificate(securitytest.NewCA(), "node"), props{
		"listener.name.ssl.pawl.authentication.timeout.ms": "20", "pawl.authentication.max.pending": "1",
	}), "SASL_PLAINTEXT", "SSL"))
	awaitClose(t, silentConn(t, b.ListenerAddr("SSL")))
	silentConn(t, b.Addr())
	if err := secureClient(t, b, password("PLAIN", "alice", "secret")).Ping(t.Context()); err != nil {
		t.Fatal(err)
	}
	if s := statsOf(b, "SASL_PLAINTEXT"); s.Open > s.Authenticated {
		t.Errorf("the silent connection was not replaced: %+v", s)
	}
}

func TestConnectionLimits(t *testing.T) {
	b := startSecure(t, secureConfig(t, props{"listener.security.protocol.map": "A:PLAINTEXT,B:PLAINTEXT", "listener.name.a.max.connections": "1"}, "A", "B"))
	admin := kadm.NewClient(secureClient(t, b, nil, b.ClientOptions()...))
	set := func(key, value string) {
		if r, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}); err != nil || r[0].Err != nil {
			t.Fatal(r, err)
		}
	}
	open := func(n int64) net.Conn {
		conn := silentConn(t, b.ListenerAddr("B"))
		waitUntil(t, "the connection", func() bool { return statsOf(b, "B").Open == n })
		return conn
	}
	silentConn(t, b.ListenerAddr("A"))
	awaitClose(t, silentConn(t, b.ListenerAddr("A")))
	if r, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "max.connections.per.ip", Value: new("0")}}); err != nil || r[0].Err != kerr.InvalidRequest {
		t.Errorf("a limit that excludes everyone: got %v, %v", r, err)
	}
	set("max.connections.per.ip", "2")
	open(1).Close()
	waitUntil(t, "the close", func() bool { return statsOf(b, "B").Open == 0 })
	open(1)
	awaitClose(t, silentConn(t, b.ListenerAddr("B")))
	set(overridesKey, "[::1]:0, 127.0.0.1:3")
	open(2)
	awaitClose(t, silentConn(t, b.ListenerAddr("B")))
}

func TestOpenListenersGetOneWarning(t *testing.T) {
	cfg := secureConfig(t, merged(plainUser, certificate(securitytest.NewCA(), "node")), "PLAINTEXT", "SSL", "SASL_SSL")
	node, err := cfg.loadSecurity(nil, nil, slog.Default())
	if err != nil {
		t.Fatal(err)
	}
	for ip, want := range map[string]string{"127.0.0.1": "", "0.0.0.0": "open=PLAINTEXT://0.0.0.0:1,SSL://0.0.0.0:1\n"} {
		var all []boundListener
		for _, l := range node.Listeners {
			all = append(all, boundListener{l.Name, &net.TCPAddr{IP: net.ParseIP(ip), Port: 1}, l})
		}
		var out strings.Builder
		warnIfUnauthenticated(all, slog.New(slog.NewTextHandler(&out, nil)))
		if got := out.String(); !strings.HasSuffix(got, want) || strings.Count(got, "\n") != strings.Count(want, "\n") {
			t.Errorf("%s: logged %q", ip, got)
		}
	}
}
