//go:build interop

package interop

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

const loadBytesPerSecond = 100 << 10

// startLoad creates a topic and produces to it until the producer is stopped.
func startLoad(t *testing.T, c *testcluster.Cluster, name string) *traffic.Producer {
	topic := traffic.Topic{Name: name, Partitions: 3, ValueBytes: 500}
	topic.Create(c)
	producer := traffic.NewProducer(t, c, topic)
	producer.Start(loadBytesPerSecond)
	awaitProgress(producer)
	return producer
}

func awaitProgress(p *traffic.Producer) { p.AwaitAcked(p.AckedBytes() + loadBytesPerSecond/4) }

// verifyLoad stops the producer and checks that no record is lost, duplicated or unread.
func verifyLoad(p *traffic.Producer, groups ...*traffic.Group) {
	awaitProgress(p)
	p.Stop()
	p.Close()
	p.Verify(traffic.Cleanup{})
	for _, g := range groups {
		g.AwaitConsumed(p.Topic.Name)
	}
}

// TestCertificateRotation replaces the certificates and their CA on the client and peer
// listeners of a cluster under load.
func TestCertificateRotation(t *testing.T) {
	auth, newCA := newAuthority(t), securitytest.NewCA()
	oldPair, newPair := auth.ca.Issue("node"), newCA.Issue("node")
	keyStore, trustStore := securitytest.File(t, oldPair.PEM()), securitytest.File(t, auth.ca.CertPEM())
	write := func(path string, parts ...[]byte) { check(t, os.WriteFile(path, slices.Concat(parts...), 0o600)) }
	write(auth.trustStore, auth.ca.CertPEM(), newCA.CertPEM()) // the clients'
	roots := x509.NewCertPool()
	roots.AddCert(auth.ca.Cert)
	roots.AddCert(newCA.Cert)

	c := testcluster.New(t, binary, 3, append(auth.serverSettings(), "listener.security.protocol.map=PLAINTEXT:SASL_SSL,CONTROLLER:SSL",
		"ssl.keystore.location="+keyStore, "ssl.truststore.location="+trustStore)...)
	c.Credentials = auth.franzOptions(adminLogin)
	c.Start()
	producer := startLoad(t, c, "orders")
	groups := traffic.StartGroups(t, c, producer.Topic)

	// await waits until each node has logged a message and both its ports present a certificate.
	await := func(want *securitytest.KeyPair, message string) {
		t.Helper()
		config := &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{{Certificate: [][]byte{want.Cert.Raw}, PrivateKey: want.Key}}}
		for _, n := range c.Nodes {
			for _, addr := range []string{n.Addr, n.PeerAddr} {
				testcluster.Await(t, func() error {
					logged := strings.Contains(n.Log(), message)
					conn, err := tls.Dial("tcp", addr, config)
					check(t, err) // at no time is a node without a valid certificate
					defer conn.Close()
					if presented := conn.ConnectionState().PeerCertificates[0].Equal(want.Cert); !presented || !logged {
						return fmt.Errorf("node %d at %s: presents the certificate: %t, logged %q: %t", n.ID, addr, presented, message, logged)
					}
					return nil
				})
			}
		}
		awaitProgress(producer)
	}
	write(keyStore, newPair.PEM()[:300])
	await(oldPair, "cannot reload certificates")
	write(trustStore, auth.ca.CertPEM(), newCA.CertPEM())
	write(keyStore, newPair.PEM())
	await(newPair, "reloaded certificates")

	// A node that trusts only the new CA can rejoin only if the others use their new
	// certificates in both directions.
	write(trustStore, newCA.CertPEM())
	c.Nodes[0].Stop()
	c.Nodes[0].Start()
	c.AwaitInSync()
	verifyLoad(producer, groups...)
	c.StopAndCheck()
}
