package security

import (
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

func dnsNames(names ...string) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = names, nil }
}

func TestHostNamesMatchAsInJava(t *testing.T) {
	ca := securitytest.NewCA()
	constrained := ca.Issue("constrained", func(c *x509.Certificate) {
		c.IsCA, c.BasicConstraintsValid, c.PermittedDNSDomains = true, true, []string{"example.com"}
	})
	for i, c := range []struct {
		pair *securitytest.KeyPair
		host string
		ok   bool
	}{
		{ca.Issue("localhost", dnsNames()), "localhost", true},
		{ca.Issue("*.example.com", dnsNames()), "Node1.example.com", true},
		{ca.Issue("localhost", dnsNames()), "other", false},
		{ca.Issue("127.0.0.1", dnsNames()), "127.0.0.1", false},
		{ca.Issue("localhost", dnsNames("other")), "localhost", false},
		{ca.Issue("*", dnsNames()), "localhost", false},
		{ca.Issue("n", dnsNames("kafka-*.*.svc")), "kafka-0.prod.svc", true},
		{ca.Issue("n", dnsNames("kafka-*.*.svc")), "kafka-0.a.prod.svc", false},
		{ca.Issue("n"), "127.0.0.1", true},
		{ca.Issue("n"), "127.0.0.2", false},
		{constrained.Issue("localhost", dnsNames()), "localhost", false},
		{securitytest.NewCA().Issue("localhost", dnsNames()), "localhost", false},
	} {
		n := must(newNode("SSL", Properties{"ssl.keystore.key": string(c.pair.PEM()) + string(constrained.CertPEM())}))
		if _, _, err := connect(t, n, c.host, Properties{"ssl.truststore.certificates": string(ca.CertPEM())}); (err == nil) != c.ok {
			t.Errorf("case %d: got %v", i, err)
		}
	}
}

func checkPeer(keys []byte, ca *securitytest.KeyPair, host string) ([]string, error) {
	n, err := New(Options{Clustered: true, Log: slog.New(slog.DiscardHandler), Properties: Properties{
		"controller.listener.names": "SSL", "ssl.keystore.key": string(keys), "ssl.truststore.certificates": string(ca.CertPEM()),
	}})
	if err != nil {
		return nil, err
	}
	return n.CheckCertificates(host)
}

func TestPeerCertificateIsCheckedAtStartup(t *testing.T) {
	ca := securitytest.NewCA()
	for host, want := range map[string]int{"localhost": 0, "127.0.0.1": 1, "": 0} {
		if warnings, err := checkPeer(ca.Issue("localhost", dnsNames()).PEM(), ca, host); err != nil || len(warnings) != want {
			t.Errorf("host %q: got %q, %v", host, warnings, err)
		}
	}
	serversOnly := ca.Issue("servers", func(c *x509.Certificate) {
		c.IsCA, c.BasicConstraintsValid, c.ExtKeyUsage = true, true, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	})
	if _, err := checkPeer(slices.Concat(serversOnly.Issue("node").PEM(), serversOnly.CertPEM()), ca, ""); err == nil || !strings.Contains(err.Error(), "clientAuth") {
		t.Errorf("an issuer for servers only: got %v", err)
	}
}

func TestAdvisedCommandReplacesASHA1Signature(t *testing.T) {
	ca := securitytest.NewCA()
	node := ca.Issue("node")
	dir, key := pemFiles(t, ca, node), node.PEM()[:len(node.PEM())-len(node.CertPEM())]
	weak := shell(t, dir, "openssl x509 -x509toreq -copy_extensions copy -in node.pem -key node.pem | openssl x509 -req -copy_extensions copy -sha1 -CA ca.pem -CAkey ca.key")
	must(0, os.WriteFile(filepath.Join(dir, "weak.pem"), weak, 0o600))
	if warnings, err := must(newNode("SSL", Properties{"ssl.keystore.key": string(key) + string(weak)})).CheckCertificates(""); err != nil || len(warnings) != 1 {
		t.Errorf("on a client listener: got %q, %v", warnings, err)
	}
	_, err := checkPeer(slices.Concat(key, weak), ca, "localhost")
	strong := shell(t, dir, strings.NewReplacer("CA_CERT", "ca.pem", "CA_KEY", "ca.key", "CERT", "weak.pem", "KEY", "node.pem").Replace(advisedCommand(t, err)))
	if warnings, err := checkPeer(slices.Concat(key, strong), ca, "127.0.0.1"); err != nil || len(warnings) > 0 {
		t.Errorf("got %q, %v", warnings, err)
	}
}
