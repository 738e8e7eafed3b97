package main

import (
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

// startBitnami runs a node of pawl's image with an environment for Bitnami's.
func (e *example) startBitnami(environ string) {
	n := &exampleNode{out: new(output)}
	n.cmd = program(e.ctx, e.t, "serve", "--http=", "--config", "../../deploy/container.properties")
	n.cmd.Env = append(n.cmd.Env, strings.Fields(environ+" KAFKA_VOLUME_DIR="+e.t.TempDir())...)
	n.cmd.Stdout, n.cmd.Stderr = n.out, n.out
	n.cmd.Args = append(n.cmd.Args, "--data-dir", e.t.TempDir())
	e.check(n.cmd.Start())
	e.nodes = append(e.nodes, n)
	e.t.Cleanup(func() {
		n.cmd.Process.Kill()
		if n.cmd.Wait(); e.t.Failed() {
			e.t.Log(n.out.text())
		}
	})
}

// bitnamiCluster starts three nodes that use TLS and SASL on every port, and returns a client address.
func (e *example) bitnamiCluster(host string, edit func(*x509.Certificate)) string {
	ca, base := securitytest.NewCA(), freeBase(e.t, 3)
	e.check(os.WriteFile(filepath.Join(e.secrets, "kafka.keystore.jks"), ca.Issue(host, edit).PEM(), 0o600))
	e.check(os.WriteFile(filepath.Join(e.secrets, "kafka.truststore.jks"), ca.CertPEM(), 0o600))
	e.tls.Certificates, e.tls.RootCAs = nil, x509.NewCertPool()
	e.tls.RootCAs.AddCert(ca.Cert)
	passwords := securitytest.File(e.t, []byte("alice-secret,bob-secret\n"))
	for id := range 3 {
		e.startBitnami(fmt.Sprintf(`KAFKA_CFG_NODE_ID=%[1]d KAFKA_CFG_PROCESS_ROLES=controller,broker KAFKA_KRAFT_CLUSTER_ID=abcdefghijklmnopqrstuv
			KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@%[2]s:%[3]d,1@%[2]s:%[4]d,2@%[2]s:%[5]d
			KAFKA_CFG_LISTENERS=SASL_SSL://127.0.0.1:%[6]d,CONTROLLER://127.0.0.1:%[7]d KAFKA_CFG_ADVERTISED_LISTENERS=SASL_SSL://%[2]s:%[6]d
			KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SASL_SSL,SASL_SSL:SASL_SSL
			KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN
			KAFKA_CONTROLLER_USER=controller KAFKA_CONTROLLER_PASSWORD=controller-secret
			KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SASL_SSL KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=SCRAM-SHA-256
			KAFKA_INTER_BROKER_USER=broker KAFKA_INTER_BROKER_PASSWORD=broker-secret
			KAFKA_CLIENT_USERS=alice,bob KAFKA_CLIENT_PASSWORDS_FILE=%[8]s KAFKA_CLIENT_LISTENER_NAME=SASL_SSL
			KAFKA_TLS_TYPE=JKS KAFKA_CERTIFICATE_PASSWORD=abcdefgh KAFKA_CERTS_DIR=%[9]s`,
			id, host, base+100, base+101, base+102, base+id, base+100+id, passwords, e.secrets))
	}
	for _, n := range e.nodes {
		e.awaitReady(n)
	}
	return fmt.Sprint(host, ":", base)
}

func emptyExample(t *testing.T) *example {
	e := loadExample(t, "compose-single-node-plaintext")
	e.nodes = nil
	return e
}

func (e *example) dial(addr string, opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(addr), kgo.MetadataMinAge(20*time.Millisecond), kgo.DefaultProduceTopic("t"), kgo.RequestRetries(0))...)
	e.check(err)
	e.t.Cleanup(client.Close)
	return client
}

func TestBitnamiEnvironmentStartsItsCluster(t *testing.T) {
	e := emptyExample(t)
	addr := e.bitnamiCluster("127.0.0.1", func(*x509.Certificate) {})
	as := func(mechanism sasl.Mechanism) *kgo.Client {
		return e.dial(addr, kgo.DialTLSConfig(e.tls), kgo.SASL(mechanism))
	}
	alice, bob := as(plain.Auth{User: "alice", Pass: "alice-secret"}.AsMechanism()), as(scram.Auth{User: "bob", Pass: "bob-secret"}.AsSha512Mechanism())
	e.await(func() error {
		_, err := kadm.NewClient(alice).CreateTopic(e.ctx, 1, 3, map[string]*string{"min.insync.replicas": new("3")}, "t")
		return err
	})
	e.await(func() error { return bob.ProduceSync(e.ctx, kgo.StringRecord("hello")).FirstErr() })
	if m, err := kadm.NewClient(bob).BrokerMetadata(e.ctx); err != nil || m.Cluster != "abcdefghijklmnopqrstuv" {
		t.Errorf("cluster %q, %v", m.Cluster, err)
	}
	if err := as(plain.Auth{User: "user", Pass: "bitnami"}.AsMechanism()).Ping(e.ctx); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("the image's default password: got %v", err)
	}
}

func TestBitnamiEnvironmentWithoutAQuorumEnforcesSASL(t *testing.T) {
	e, addr := emptyExample(t), fmt.Sprint("127.0.0.1:", freeBase(t, 1))
	e.startBitnami("KAFKA_CFG_LISTENERS=CLIENT://" + addr + ` KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:SASL_PLAINTEXT
		KAFKA_CFG_SASL_ENABLED_MECHANISMS=PLAIN KAFKA_CLIENT_USERS=alice KAFKA_CLIENT_PASSWORDS=secret`)
	e.awaitReady(e.nodes[0])
	if err := e.dial(addr).Ping(e.ctx); err == nil {
		t.Error("a client without a password is served")
	}
	e.check(e.dial(addr, kgo.SASL(plain.Auth{User: "alice", Pass: "secret"}.AsMechanism())).Ping(e.ctx))
}

func TestCertificateWithOnlyACommonNameFormsACluster(t *testing.T) {
	e := emptyExample(t)
	addr := e.bitnamiCluster("localhost", func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = nil, nil })
	cmd := program(e.ctx, t, "topic", "list", "--brokers", addr, "--timeout", "1m", "-X", "security.protocol=SASL_SSL",
		"-X", "sasl.username=alice", "-X", "sasl.password=alice-secret", "-X", "ssl.truststore.location="+filepath.Join(e.secrets, "kafka.truststore.jks"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
