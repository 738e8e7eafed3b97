package security

import (
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

func TestDynamicStoresThatAStartingNodeWouldLack(t *testing.T) {
	ca := securitytest.NewCA()
	pem := ca.Issue("node").PEM()
	file := securitytest.File(t, pem)
	n := must(New(Options{Clustered: true, Listeners: []string{"IN", "OUT"}, Log: slog.New(slog.DiscardHandler), Properties: Properties{
		"listener.security.protocol.map": "IN:SSL,OUT:SSL", "inter.broker.listener.name": "IN",
		"ssl.keystore.location": file, "ssl.truststore.certificates": string(ca.CertPEM()),
	}}))
	for _, c := range []struct{ key, value, want string }{
		{"in.ssl.keystore.location", file, "<nil>"},
		{"in.ssl.keystore.key", string(pem), "the peer port"},
		{"out.ssl.keystore.key", string(pem), "need " + storesDirKey},
	} {
		key := listenerPrefix + c.key
		if err := n.CheckDynamic(Properties{key: c.value}, []string{key}); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %s", key, err, c.want)
		}
	}
}

func TestDynamicCertificateKeepsTheAdvertisedHost(t *testing.T) {
	const key = listenerPrefix + "ssl.ssl.keystore.key"
	ca := securitytest.NewCA()
	n := must(newNode("SSL", Properties{"ssl.keystore.key": string(ca.Issue("node").PEM()), storesDirKey: t.TempDir()}))
	withoutSAN := func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = nil, nil }
	for _, c := range []struct{ advertised, commonName, want string }{
		{"localhost", "other", "does not cover"},
		{"127.0.0.1", "localhost", "does not cover"},
		{"localhost", "localhost", "<nil>"},
		{"never.covered", "other", "<nil>"},
		{"", "other", "<nil>"},
	} {
		n.Listeners[0].AdvertisedHost = c.advertised
		err := n.CheckDynamic(Properties{key: string(ca.Issue(c.commonName, withoutSAN).PEM())}, []string{key})
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestFormerConfiguredLocationDoesNotStopRenewals(t *testing.T) {
	const key = listenerPrefix + "ssl.ssl.keystore.location"
	ca := securitytest.NewCA()
	dynamic := Properties{key: securitytest.File(t, ca.Issue("former").PEM())}
	file := securitytest.File(t, ca.Issue("node").PEM())
	n := must(New(Options{
		Listeners: []string{"SSL"}, Log: slog.New(slog.DiscardHandler),
		Properties: Properties{"ssl.keystore.location": file}, Dynamic: func() Properties { return dynamic },
	}))
	must(0, os.WriteFile(file, ca.Issue("renewed").PEM(), 0o600))
	if got := n.Certificates()[0]; got.Subject != "CN=renewed" {
		t.Errorf("got %+v, want the renewed certificate", got)
	}
	if n.CheckDynamic(dynamic, []string{key}) == nil {
		t.Error("a request may set the former location")
	}
}
