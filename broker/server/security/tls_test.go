package security

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newNode(listener string, props Properties) (*Node, error) {
	return New(Options{Properties: props, Listeners: []string{listener}, SCRAM: oneUser{}, Log: slog.New(slog.DiscardHandler)})
}

// countedConn counts writes.
type countedConn struct {
	net.Conn
	writes atomic.Int64
}

func (c *countedConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

// connect runs both sides of a handshake over loopback, and returns the server's error.
func connect(t testing.TB, n *Node, host string, client Properties) (*tlsConn, Accepted, error) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	near, far := must(net.Dial("tcp", l.Addr().String())), must(l.Accept())
	t.Cleanup(func() { near.Close(); far.Close() })
	dialed := make(chan *tlsConn)
	go func() {
		c, _ := handshake(t.Context(), &countedConn{Conn: near}, tls.Client, must(newTLS(settings{props: client}, slog.Default())).clientConfig(host))
		dialed <- c
	}()
	accepted, err := n.Listeners[0].Handshake(far)
	return <-dialed, accepted, err
}

func TestStoreFormats(t *testing.T) {
	const password = "hunter2"
	root := securitytest.NewCA()
	middle := root.Issue("middle", func(c *x509.Certificate) { c.IsCA, c.BasicConstraintsValid = true, true })
	pair := middle.Issue("node")
	jks, entry := keystore.New(), func(p *securitytest.KeyPair) keystore.Certificate {
		return keystore.Certificate{Type: "X.509", Content: p.Cert.Raw}
	}
	var jksFile bytes.Buffer
	must(0, jks.SetTrustedCertificateEntry("ca", keystore.TrustedCertificateEntry{Certificate: entry(root)}))
	must(0, jks.SetPrivateKeyEntry("node", keystore.PrivateKeyEntry{
		PrivateKey: must(x509.MarshalPKCS8PrivateKey(pair.Key)), CertificateChain: []keystore.Certificate{entry(pair), entry(middle)},
	}, []byte(password)))
	must(0, jks.Store(&jksFile, []byte(password)))
	encrypted := pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: must(pkcs8.MarshalPrivateKey(pair.Key, []byte(password), nil))})
	for name, c := range map[string]struct {
		keys, trust   []byte
		trustPassword string
	}{
		"JKS": {jksFile.Bytes(), jksFile.Bytes(), ""},
		"PEM": {slices.Concat(middle.CertPEM(), encrypted, pair.CertPEM()), bytes.ReplaceAll(root.CertPEM(), []byte("\n"), []byte(" ")), ""},
		"PKCS12": {
			must(pkcs12.Modern.Encode(pair.Key, pair.Cert, []*x509.Certificate{middle.Cert}, password)),
			must(pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{root.Cert}, password)), password,
		},
	} {
		props := Properties{
			"ssl.keystore.location": securitytest.File(t, c.keys), "ssl.keystore.password": password, "ssl.key.password": password,
			"ssl.truststore.location": securitytest.File(t, c.trust), "ssl.truststore.password": c.trustPassword, "ssl.client.auth": "required",
		}
		if _, a, err := connect(t, must(newNode("SSL", props)), "localhost", props); err != nil || a.Principal != "User:CN=node" {
			t.Errorf("%s: got %q, %v", name, a.Principal, err)
		}
		props["ssl.keystore.password"], props["ssl.key.password"] = password+"x", password+"x"
		if _, err := newNode("SSL", props); err == nil || !strings.Contains(err.Error(), "password") || strings.Contains(err.Error(), password) {
			t.Errorf("%s with a wrong password: got %v", name, err)
		}
	}
}

func FuzzPEM(f *testing.F) {
	f.Add(string(securitytest.NewCA().PEM()))
	f.Fuzz(func(t *testing.T, text string) {
		if s := (store{isKeyStore: true}); s.decodePEM(text) == nil {
			if pair, chain, err := s.keyPair(); err == nil && (pair.Leaf != chain[0] || len(chain) > len(s.certs)) {
				t.Error("invalid chain")
			}
		}
	})
}

func TestHandshakeRestrictions(t *testing.T) {
	ca := securitytest.NewCA()
	const suite, trust = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "ssl.truststore.certificates"
	ours, other := string(ca.CertPEM()), string(securitytest.NewCA().CertPEM())
	n := must(newNode("SSL", Properties{"ssl.keystore.key": string(ca.Issue("node").PEM()), "ssl.cipher.suites": suite}))
	for i, c := range []struct {
		host   string
		client Properties
		ok     bool
	}{
		{"localhost", Properties{trust: ours}, true},
		{"localhost", Properties{trust: ours, "ssl.enabled.protocols": "TLSv1.3"}, false},
		{"elsewhere", Properties{trust: ours}, false},
		{"elsewhere", Properties{trust: ours, hostCheckKey: ""}, true},
		{"localhost", Properties{trust: other, hostCheckKey: ""}, false},
	} {
		if conn, _, err := connect(t, n, c.host, c.client); (err == nil) != c.ok || c.ok && tls.CipherSuiteName(conn.ConnectionState().CipherSuite) != suite {
			t.Errorf("case %d: got %v", i, err)
		}
	}
}

func TestReloadKeepsTheLastGoodCertificate(t *testing.T) {
	ca := securitytest.NewCA()
	path, next := securitytest.File(t, ca.Issue("old").PEM()), ca.Issue("new")
	n := must(newNode("SSL", Properties{"ssl.keystore.location": path}))
	for i, c := range []struct {
		content []byte
		want    string
	}{
		{nil, "old"},
		{slices.Concat(next.PEM(), ca.CertPEM()[:100]), "old"},
		{(&securitytest.KeyPair{Key: ca.Key, Cert: next.Cert}).PEM(), "old"},
		{ca.Issue("expired", func(c *x509.Certificate) { c.NotAfter = c.NotBefore }).PEM(), "old"},
		{ca.Issue("early", func(c *x509.Certificate) { c.NotBefore = c.NotAfter }).PEM(), "old"},
		{ca.Issue("client", func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }).PEM(), "old"},
		{next.PEM(), "new"},
	} {
		must(0, os.WriteFile(path, c.content, 0o600))
		n.Listeners[0].tls.keyStore.lastCheck = time.Time{}
		conn, _, err := connect(t, n, "localhost", Properties{"ssl.truststore.certificates": string(ca.CertPEM())})
		status := n.Certificates()[0]
		if err != nil || conn.ConnectionState().PeerCertificates[0].Subject.CommonName != c.want || (status.ReloadError != "") != (c.want == "old") {
			t.Errorf("case %d: got %+v, %v", i, status, err)
		}
	}
}

func TestPeerStoresReloadOnlyIfTheyMatch(t *testing.T) {
	first, second := securitytest.NewCA(), securitytest.NewCA()
	keys, trust := securitytest.File(t, first.Issue("node").PEM()), securitytest.File(t, first.CertPEM())
	n := must(New(Options{Clustered: true, Log: slog.New(slog.DiscardHandler), Properties: Properties{
		"controller.listener.names": "SSL", "ssl.keystore.location": keys, "ssl.truststore.location": trust,
	}}))
	for i, c := range []struct {
		pair, ca *securitytest.KeyPair
		rejected string
	}{{first.Issue("node"), second, "truststore"}, {second.Issue("node"), first, "keystore"}, {first.Issue("alice"), first, "keystore"}, {second.Issue("node"), second, ""}} {
		must(0, os.WriteFile(keys, c.pair.PEM(), 0o600))
		must(0, os.WriteFile(trust, c.ca.CertPEM(), 0o600))
		n.Peer.Listener.tls.keyStore.lastCheck, n.Peer.Listener.tls.trustStore.lastCheck = time.Time{}, time.Time{}
		for _, status := range n.Certificates() {
			if (status.ReloadError != "") != (status.Store == c.rejected) {
				t.Errorf("case %d: %+v", i, status)
			}
		}
	}
}

func connectedPair(t testing.TB) (client, server *tlsConn) {
	ca := securitytest.NewCA()
	client, a, err := connect(t, must(newNode("SSL", Properties{"ssl.keystore.key": string(ca.PEM())})), "localhost", Properties{"ssl.truststore.certificates": string(ca.CertPEM())})
	return client, must(a, err).Conn.(*tlsConn)
}

func TestLargeWritesAreBatched(t *testing.T) {
	client, server := connectedPair(t)
	writes, sent, got := &client.socket.Conn.(*countedConn).writes, make([]byte, 1<<20), make([]byte, 1<<20)
	writes.Store(0)
	rand.Read(sent)
	go client.Write(sent)
	if _, err := io.ReadFull(server, got); err != nil || !bytes.Equal(got, sent) || writes.Load() != 4 || server.socket.readBuf != nil {
		t.Errorf("%d writes, %v", writes.Load(), err)
	}
}

func BenchmarkTLSStream(b *testing.B) {
	client, server := connectedPair(b)
	for _, c := range []struct {
		name     string
		from, to net.Conn
	}{{"unbatched", client.Conn, server.Conn}, {"batched", client, server}} {
		b.Run(c.name, func(b *testing.B) {
			out, in, done := make([]byte, 1<<20), make([]byte, 1<<20), make(chan int)
			b.SetBytes(1 << 20)
			for b.Loop() {
				go func() { done <- must(c.from.Write(out)) }()
				must(io.ReadFull(c.to, in))
				<-done
			}
		})
	}
}

func TestPrincipalFromURI(t *testing.T) {
	ca := securitytest.NewCA()
	trust := string(ca.CertPEM())
	n := must(newNode("SSL", Properties{
		"ssl.keystore.key": string(ca.Issue("node").PEM()), "ssl.truststore.certificates": trust, "ssl.client.auth": "required",
		"listener.name.ssl.pawl.ssl.principal.source": "uri", "ssl.principal.mapping.rules": `RULE:^spiffe:\/\/prod\/sa\/(.*)$/$1/,DEFAULT`,
	}))
	for uris, want := range map[string]string{
		"spiffe://prod/sa/app": "User:app", "spiffe://test/sa/app": "User:spiffe://test/sa/app",
		"": "", "admin": "", "spiffe://prod/sa/a spiffe://prod/sa/b": "",
	} {
		pair := ca.Issue("admin", func(c *x509.Certificate) {
			for uri := range strings.FieldsSeq(uris) {
				c.URIs = append(c.URIs, must(url.Parse(uri)))
			}
		})
		_, accepted, err := connect(t, n, "localhost", Properties{"ssl.keystore.key": string(pair.PEM()), "ssl.truststore.certificates": trust})
		if accepted.Principal != want {
			t.Errorf("%q: got %q, want %q", uris, accepted.Principal, want)
		}
		if (err == nil) != (want != "") {
			t.Errorf("%q: the handshake's error is %v", uris, err)
		}
	}
}

func TestCertificateWithoutAPrincipalGetsAnAlert(t *testing.T) {
	ca := securitytest.NewCA()
	props := Properties{
		"ssl.keystore.key": string(ca.Issue("node").PEM()), "ssl.truststore.certificates": string(ca.CertPEM()),
		"ssl.client.auth": "required", principalSourceKey: "uri",
	}
	client, accepted, _ := connect(t, must(newNode("SSL", props)), "localhost", props)
	if accepted.Conn != nil {
		t.Fatal("the handshake has completed")
	}
	if _, err := client.Read(make([]byte, 1)); !strings.Contains(err.Error(), "bad certificate") {
		t.Errorf("the client got %v", err)
	}
}

func keyPEM(p *securitytest.KeyPair) []byte { return bytes.TrimSuffix(p.PEM(), p.CertPEM()) }

func TestSeparateFilesRotateAsAPair(t *testing.T) {
	ca := securitytest.NewCA()
	first, second, third := ca.Issue("first"), ca.Issue("second"), ca.Issue("third")
	cert, key := securitytest.File(t, first.CertPEM()), securitytest.File(t, keyPEM(first))
	n, err := newNode("SSL", Properties{"ssl.certificate.location": cert, "ssl.key.location": key})
	if err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		path    string
		content []byte
		want    string
	}{
		{cert, second.CertPEM(), "first"}, {key, nil, "first"}, {key, keyPEM(second), "second"},
		{key, keyPEM(third), "second"}, {cert, third.CertPEM(), "third"},
	} {
		must(0, os.WriteFile(step.path, step.content, 0o600))
		n.Listeners[0].tls.keyStore.lastCheck = time.Time{}
		conn, _, err := connect(t, n, "localhost", Properties{"ssl.truststore.certificates": string(ca.CertPEM())})
		if got := must(conn, err).ConnectionState().PeerCertificates[0].Subject.CommonName; got != step.want {
			t.Errorf("step %d: the node serves %s, want %s", i, got, step.want)
		}
	}
}

func TestListenersStoreOverridesAnyGlobalForm(t *testing.T) {
	forms := func(name, prefix string) []Properties {
		pair := securitytest.NewCA().Issue(name)
		return []Properties{
			{prefix + "ssl.keystore.key": string(pair.PEM())},
			{prefix + "ssl.keystore.location": securitytest.File(t, pair.PEM())},
			{prefix + "ssl.certificate.location": securitytest.File(t, pair.CertPEM()), prefix + "ssl.key.location": securitytest.File(t, keyPEM(pair))},
		}
	}
	for i, global := range forms("global", "") {
		for j, props := range forms("own", "listener.name.ssl.") {
			maps.Copy(props, global)
			if n, err := newNode("SSL", props); err != nil || n.Certificates()[0].Subject != "CN=own" {
				t.Errorf("form %d does not override form %d: %v", j, i, err)
			}
		}
		for j, props := range forms("second", "")[:i] {
			maps.Copy(props, global)
			if _, err := newNode("SSL", props); err == nil || !strings.Contains(err.Error(), "cannot be combined") {
				t.Errorf("forms %d and %d together: got %v", i, j, err)
			}
		}
	}
}
