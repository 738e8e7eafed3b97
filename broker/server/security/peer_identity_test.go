package security

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

// mesh is a CA that issues SPIFFE certificates to nodes and applications alike.
type mesh struct{ ca *securitytest.KeyPair }

// node returns a node whose certificate has a common name, which may be empty, and the SPIFFE ID of a workload.
func (m mesh) node(commonName, workload string, extra Properties, listeners ...string) *Node {
	pair := m.ca.Issue("", func(c *x509.Certificate) {
		c.Subject = pkix.Name{CommonName: commonName, Organization: []string{"SPIRE"}}
		c.URIs = []*url.URL{{Scheme: "spiffe", Host: "prod", Path: "/" + workload}}
	})
	props := Properties{
		"listener.security.protocol.map": "CLIENT:SSL,CONTROLLER:SSL", "ssl.client.auth": "required",
		"ssl.keystore.key": string(pair.PEM()), "ssl.truststore.certificates": string(m.ca.CertPEM()),
	}
	maps.Copy(props, extra)
	return must(New(Options{Properties: props, Listeners: listeners, Clustered: true, DeniesByDefault: true, Log: slog.New(slog.DiscardHandler)}))
}

// connectPeers returns each side's reason not to take the other for a node.
func connectPeers(t *testing.T, from, to *Node) (dialErr, acceptErr error) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	near, far := must(net.Dial("tcp", l.Addr().String())), must(l.Accept())
	defer near.Close()
	defer far.Close()
	dialed := make(chan error)
	go func() {
		_, err := from.Peer.Connect(t.Context(), near, "localhost")
		dialed <- err
	}()
	accepted, err := to.Peer.Listener.Handshake(far)
	if err == nil {
		err = to.Peer.Listener.CheckPeer(accepted.Principal)
	}
	return <-dialed, err
}

func wantPeer(t *testing.T, n, other *Node, want bool) {
	t.Helper()
	if _, err := connectPeers(t, other, n); (err == nil) != want {
		t.Errorf("inbound: got %v, want admitted=%t", err, want)
	}
	if err, _ := connectPeers(t, n, other); (err == nil) != want {
		t.Errorf("outbound: got %v, want admitted=%t", err, want)
	}
}

func TestApplicationIsNoPeerUnderAnyDerivation(t *testing.T) {
	m := mesh{securitytest.NewCA()}
	derivations := []struct{ source, rules string }{
		{"subject", "DEFAULT"}, {"subject", "RULE:^[A-Z]+=([^,]+).*$/$1/L"}, {"uri", "DEFAULT"}, {"uri", `RULE:^spiffe:..prod.(.+)$/$1/`},
	}
	for i, peer := range derivations {
		for j, client := range derivations {
			for _, listeners := range [][]string{{"CLIENT"}, nil} { // a broker, and a dedicated controller with the same file
				t.Run(fmt.Sprint(i, j, listeners), func(t *testing.T) {
					props := Properties{
						principalSourceKey: peer.source, "ssl.principal.mapping.rules": peer.rules,
						"listener.name.client." + principalSourceKey: client.source, "listener.name.client.ssl.principal.mapping.rules": client.rules,
					}
					named, unnamed := m.node("pawl", "pawl", props, listeners...), m.node("", "pawl", props, listeners...)
					wantPeer(t, named, m.node("pawl", "pawl", props), true)
					wantPeer(t, named, m.node("app", "app", props), false)
					wantPeer(t, named, m.node("", "app", props), false)
					wantPeer(t, unnamed, m.node("", "pawl", props), true)
					wantPeer(t, unnamed, m.node("app", "app", props), false)
					isSameUser := peer.source == "subject" && client.source == "subject" // on every listener
					wantPeer(t, unnamed, m.node("", "app", props), isSameUser)
				})
			}
		}
	}
}

func TestNodesWithURIsOfTheirOwn(t *testing.T) {
	m := mesh{securitytest.NewCA()}
	const source = "listener.name.client." + principalSourceKey
	for name, c := range map[string]struct {
		commonName string
		props      Properties
		want       bool
	}{
		"unlisted":             {"", Properties{source: "uri"}, false},
		"listed by subject":    {"", Properties{source: "uri", "pawl.peer.principals": "User:O=SPIRE"}, false},
		"listed as advised":    {"", Properties{source: "uri", "pawl.peer.principals": "User:spiffe://prod/2"}, true},
		"one common name":      {"pawl", Properties{source: "uri"}, true},
		"the nodes have a CA":  {"", Properties{source: "uri", "listener.name.client.ssl.truststore.certificates": string(securitytest.NewCA().CertPEM())}, true},
		"HTTP goes by the URI": {"", Properties{"listener.name.http." + principalSourceKey: "uri", "pawl.http.tls": "true"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			wantPeer(t, m.node(c.commonName, "1", c.props, "CLIENT"), m.node(c.commonName, "2", c.props, "CLIENT"), c.want)
		})
	}
}

func TestWarningOfAPrincipalThatMayCoverApplications(t *testing.T) {
	m := mesh{securitytest.NewCA()}
	const rules, byOrganization = "ssl.principal.mapping.rules", "RULE:^.*O=(.+)$/$1/"
	for _, c := range []struct {
		props Properties
		want  bool
	}{
		{Properties{rules: byOrganization}, false},
		{Properties{"listener.name.client." + principalSourceKey: "uri"}, true},
		{Properties{"listener.name.controller." + rules: byOrganization}, true},
		{Properties{"listener.name.controller." + rules: byOrganization, "pawl.peer.principals": "User:SPIRE"}, false},
	} {
		warnings := must(m.node("pawl", "pawl", c.props, "CLIENT").CheckCertificates(""))
		if strings.Contains(fmt.Sprint(warnings), "can join as a node") != c.want {
			t.Errorf("%v: got %q", map[string]string(c.props), warnings)
		}
	}
	unnamed := m.node("", "pawl", Properties{"listener.name.client." + principalSourceKey: "uri"}, "CLIENT")
	if warnings := must(unnamed.CheckCertificates("")); warnings != nil {
		t.Errorf("a node that checks its peers' URIs warns: %q", warnings)
	}
}
