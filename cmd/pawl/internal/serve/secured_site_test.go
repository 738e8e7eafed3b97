package serve

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/server/admin"
	"github.com/pawlbroker/pawl/broker/server/config"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/bubble"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/memnet"
)

const (
	// siteIP is not loopback, so a site's nodes take their clients for other machines. It exists only in memory.
	siteIP = "192.0.2.1"

	kafkaPort, peerPort, httpPort, registryPort, proxyPort = 1000, 2000, 3000, 4000, 5000

	secretTopic, sitePassword = "secret-topic", "site-password"
	withAuthorizer            = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	siteJAAS                  = `org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="` +
		sitePassword + `" user_admin="` + sitePassword + `";`
)

// A site runs nodes as pawl serve does, on a network in memory and in fake time.
type site struct {
	t      *testing.T
	host   *memnet.Host
	dir    string
	voters int
	stores []string // the settings of a node's key store and trust store
	roots  *x509.CertPool
}

type siteNode struct {
	*standalone.Broker
	http admin.Config
	stop func()
}

func inSite(t *testing.T, voters int, test func(*site)) {
	stalled := func(stacks string) { panic("the clock has stopped:\n" + stacks) }
	bubble.Test(t, time.Minute, stalled, func(t *testing.T) {
		ca := securitytest.NewCA()
		pair := ca.Issue("node", func(c *x509.Certificate) { c.IPAddresses = append(c.IPAddresses, net.ParseIP(siteIP)) })
		s := &site{t: t, host: memnet.New().NewHost(), dir: t.TempDir(), voters: voters, roots: x509.NewCertPool()}
		s.stores = []string{"ssl.keystore.location=" + securitytest.File(t, pair.PEM()), "ssl.truststore.location=" + securitytest.File(t, ca.CertPEM())}
		s.roots.AddCert(ca.Cert)
		t.Cleanup(s.host.Close)
		test(s)
	})
}

func siteAddr(port, node int) string { return fmt.Sprintf("%s:%d", siteIP, port+node) }

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// start returns the error with which the configuration is rejected. By default the client listener is named CLIENT.
func (s *site) start(id int, settings ...string) (*siteNode, error) {
	s.t.Helper()
	var voters []string
	for v := 1; v <= s.voters; v++ {
		voters = append(voters, fmt.Sprintf("%d@%s", v, siteAddr(peerPort, v)))
	}
	if !slices.ContainsFunc(settings, func(setting string) bool { return strings.HasPrefix(setting, "listeners=") }) {
		settings = append(slices.Clone(settings), "listeners=CLIENT://"+siteAddr(kafkaPort, id))
	}
	var loader config.Flags
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	loader.Register(flags)
	for _, setting := range slices.Concat([]string{
		fmt.Sprint("node.id=", id), "cluster.id=site", "log.dirs=" + filepath.Join(s.dir, fmt.Sprint(id)),
		"controller.quorum.voters=" + strings.Join(voters, ","),
		"pawl.peer.listen=" + siteAddr(peerPort, id), "pawl.http.listen=" + siteAddr(httpPort, id),
		"pawl.registry.listen=" + siteAddr(registryPort, id), "pawl.proxy.listen=" + siteAddr(proxyPort, id),
	}, settings) {
		s.must(flags.Set("set", setting))
	}
	loaded, err := loader.Load(nil)
	if err != nil {
		return nil, err
	}
	opts, err := newOptions(loaded)
	s.must(err)
	log := slog.New(slog.DiscardHandler)
	s.must(check(opts, io.Discard, log))
	cfg := opts.broker
	cfg.Machine = &standalone.Machine{Listen: s.host.Listen, Dial: s.host.Dial}
	cfg.Readers, cfg.Storage.JournalFileBytes, cfg.Storage.JournalGrowBytes = 2, 1<<18, 0
	b, err := standalone.Start(cfg, log)
	s.must(err)
	servers, err := admin.Start(b, admin.Addresses{HTTP: opts.httpAddr, Registry: opts.registryAddr, Proxy: opts.proxyAddr}, opts.admin, log)
	s.must(err)
	n := &siteNode{Broker: b, http: opts.admin, stop: func() {
		servers.Close()
		b.Shutdown()
	}}
	s.t.Cleanup(n.stop)
	return n, nil
}

func (s *site) mustStart(id int, settings ...string) *siteNode {
	s.t.Helper()
	n, err := s.start(id, settings...)
	s.must(err)
	return n
}

// serves waits until the node serves clients. It reports false if the node stops, or is not admitted.
func (n *siteNode) serves() bool {
	select {
	case <-n.Ready():
		return true
	case <-n.Done():
	case <-time.After(20 * time.Second):
	}
	return false
}

func (s *site) await(what string, condition func() bool) {
	s.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !condition(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// ownClient returns a client with the permissions of the node itself.
func (s *site) ownClient(n *siteNode) *kgo.Client {
	client, err := kgo.NewClient(n.ClientOptions()...)
	s.must(err)
	s.t.Cleanup(client.Close)
	return client
}

// storeSecret creates secretTopic with one record.
func (s *site) storeSecret(n *siteNode) {
	s.t.Helper()
	client := s.ownClient(n)
	_, err := kadm.NewClient(client).CreateTopic(s.t.Context(), 1, 1, nil, secretTopic)
	s.must(err)
	s.must(client.ProduceSync(s.t.Context(), &kgo.Record{Topic: secretTopic, Value: []byte("secret")}).FirstErr())
}

// dialer connects without a client certificate.
func (s *site) dialer(useTLS bool) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := s.host.Dial(ctx, network, addr)
		if err == nil && useTLS {
			conn = tls.Client(conn, &tls.Config{RootCAs: s.roots, ServerName: siteIP})
		}
		return conn, err
	}
}

// get returns the status and the body of an HTTP response, or 0 if there is none. The request has no certificate.
func (s *site) get(useTLS bool, addr, path string, edits ...func(*http.Request)) (status int, body string) {
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://"+addr+path, nil)
	s.must(err)
	for _, edit := range edits {
		edit(req)
	}
	resp, err := (&http.Transport{DialContext: s.dialer(useTLS), DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	s.must(err)
	return resp.StatusCode, string(text)
}

func asAdmin(r *http.Request) { r.SetBasicAuth("admin", sitePassword) }
