package config

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

func TestIncompleteSecurityNamesTheKey(t *testing.T) {
	ca := securitytest.NewCA()
	keys, trust := " ssl.keystore.location="+securitytest.File(t, ca.Issue("node").PEM()), " ssl.truststore.location="+securitytest.File(t, ca.CertPEM())
	serverOnly := ca.Issue("node", func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} })
	tls, sasl := "listeners=SSL://:1"+keys+" ", "listeners=SASL_PLAINTEXT://:1 sasl.enabled.mechanisms="
	peers := "--controllers=1@a:1,2@b:1,3@c:1 listener.security.protocol.map=CONTROLLER:"
	oauth := sasl + "OAUTHBEARER sasl.oauthbearer.jwks.endpoint.url=file:" + securitytest.File(t, securitytest.NewIssuer("k").JWKS())
	for _, c := range []struct{ fields, want string }{
		{combined + "listener.security.protocol.map=CONTROLLER:SSL", "ssl.keystore.location: required"},
		{"controller.listener.names=A,B listeners=B://:1 listener.security.protocol.map=A:PLAINTEXT,B:SSL" + keys + trust, "name B first"},
		{"controller.listener.names=SASL_SSL", "ssl.keystore.location"},
		{"inter.broker.listener.name=IN listener.security.protocol.map=in:sasl_plaintext", "sasl.mechanism.inter.broker.protocol"},
		{"KAFKA_SECURITY_INTER_BROKER_PROTOCOL=SSL", "ssl.keystore.location"},
		{"inter.broker.listener.name=PLAINTEXT security.inter.broker.protocol=SSL", "security.inter.broker.protocol"},
		{"ssl.client.auth=required", "server.properties:1: invalid configuration: ssl.client.auth: no listener uses TLS"},
		{"ssl.key.password=hunter2", "ssl.key.password"},
		{"sasl.enabled.mechanisms=PLAIN", "no listener uses SASL"},
		{"listener.name.in.plain.sasl.jaas.config=hunter2", "no listener IN"},
		{"listener.name.plaintext.ssl.client.auth=required", "does not use TLS"},
		{"listener.security.protocol.map=CONTROLLER:TLS", "listener.security.protocol.map"},
		{"listeners=PLAINTEXT://:1,plaintext://:2", "two listeners"},
		{"principal.builder.class=X", "principal.builder.class"},
		{"pawl.peer.security.mode=require", "do not authenticate"},
		{"listeners=SSL://:1 ssl.keystore.key=hunter2", "ssl.keystore.key"},
		{tls + "advertised.listeners=SSL://a:1,PLAINTEXT://a:2", "PLAINTEXT is not in listeners"},
		{tls + "advertised.listeners=SSL://0.0.0.0:1", "routable"},
		{tls + "controller.listener.names=TYPO", "TYPO has no protocol"},
		{tls + "ssl.client.auth=required", "ssl.truststore.location"},
		{tls + "ssl.client.auth=true", "ssl.client.auth"},
		{tls + "ssl.keystore.pasword=hunter2", "ssl.keystore.pasword"},
		{tls + "listener.name.SSL.ssl.client.auth=required", "lower case"},
		{tls + "listener.name.ssl.ssl.keystore.location=" + t.TempDir(), "listener.name.ssl.ssl.keystore.location"},
		{tls + "ssl.enabled.protocols=TLSv1.1", "ssl.enabled.protocols"},
		{tls + "ssl.cipher.suites=TLS_AES_256_GCM_SHA384", "ssl.cipher.suites"},
		{tls + "ssl.principal.mapping.rules=RULE:(?=a)/b/", "ssl.principal.mapping.rules"},
		{"listeners=C://:1 listener.security.protocol.map=C:SSL,SSL:SSL listener.name.ssl.ssl.client.auth=required" + keys, "no listener SSL"},
		{"listener.name.http.max.connections=1", "no listener HTTP"},
		{sasl + "SCRAM-SHA-256 --peer-listen=a:1 authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "listener.security.protocol.map: an open peer"},
		{sasl, "sasl.enabled.mechanisms"},
		{sasl + "GSSAPI", "GSSAPI needs a keytab"},
		{sasl + "DIGEST-MD5", "no mechanism DIGEST-MD5"},
		{sasl + "PLAIN", "listener.name.sasl_plaintext.plain.sasl.jaas.config"},
		{sasl + "PLAIN sasl.jaas.config=hunter2", "sasl.jaas.config: invalid JAAS"},
		{sasl + "OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url"},
		{oauth, "sasl.oauthbearer.expected.audience"},
		{oauth + " sasl.oauthbearer.allow.unverified.audience=true", "sasl.oauthbearer.expected.issuer"},
		{peers + "SSL" + keys, "ssl.truststore.location"},
		{peers + "SSL" + trust + " ssl.keystore.location=" + securitytest.File(t, serverOnly.PEM()), "clientAuth"},
		{peers + "SASL_PLAINTEXT sasl.mechanism.controller.protocol=PLAIN", "listener.name.controller.plain.sasl.jaas.config"},
	} {
		err := loadFields(t, c.fields)
		if !errors.Is(err, ErrValue) || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error with %q and no password", c.fields, err, c.want)
		}
	}
}

func TestContainerConfigurationWithSecurity(t *testing.T) {
	jaas := securitytest.File(t, []byte(`KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_a="b"; };`))
	got, err := load(t, "", []string{
		"KAFKA_ADVERTISED_LISTENERS=IN://broker:19092,OUT_SIDE://localhost:9092",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=IN:PLAINTEXT,OUT_SIDE:SASL_SSL",
		"KAFKA_LISTENER_NAME_OUT__SIDE_SASL_ENABLED_MECHANISMS=PLAIN",
		"KAFKA_OPTS=-Xmx1G -Djava.security.auth.login.config=" + jaas,
		"KAFKA_SSL_KEYSTORE_KEY=" + string(securitytest.NewCA().PEM()), "KAFKA_SSL_KEY_PASSWORD=hunter2",
	})
	if want := []Listener{{"IN", ":19092", "broker:19092"}, {"OUT_SIDE", ":9092", "localhost:9092"}}; err != nil || !slices.Equal(got.Listeners, want) || len(got.Warnings) > 0 {
		t.Fatalf("got %v, %q, %v", got.Listeners, got.Warnings, err)
	}
	if core := fmt.Sprintf("%#v", got.Broker); strings.Contains(core, "hunter2") || strings.Contains(core, "PRIVATE") {
		t.Error("a secret is in the core's configuration")
	}
}

// Users of Testcontainers enable SASL by mapping the listener named PLAINTEXT, which the image's defaults also have.
func TestImageDefaultsAllowSASLOnTheListenerNamedPlaintext(t *testing.T) {
	const sasl = `--config=../../../deploy/container.properties KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256
		KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SASL_PLAINTEXT,BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT
		KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094 KAFKA_LISTENERS=`
	for listeners, want := range map[string]error{
		"PLAINTEXT://:9092,CONTROLLER://:9094":                nil,
		"PLAINTEXT://:9092,BROKER://:9093,CONTROLLER://:9094": nil,
		"BROKER://:9092,CONTROLLER://:9094":                   ErrUnsupported,
	} {
		if err := loadFields(t, sasl+listeners); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", listeners, err, want)
		}
	}
}
