package admin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/link"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

func TestLinkToASecuredSourceIsMonitored(t *testing.T) {
	ca := securitytest.NewCA()
	source := newFixture(t, "SASL_SSL", map[string]string{
		"ssl.keystore.location":   securitytest.File(t, ca.Issue("source").PEM()),
		"sasl.enabled.mechanisms": "PLAIN",
		"sasl.jaas.config":        `org.apache.kafka.common.security.plain.PlainLoginModule required user_link="link-password";`,
	})
	source.createTopics(1, "orders")
	source.check(source.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("first")}).FirstErr())

	f := newFixture(t, "PLAINTEXT", nil, "pawl.monitor.interval.ms=100")
	f.expect("links", 200, `"links":[]`)
	client := franz.New(t.Context(), f.client)
	create := func(password string, trusted *securitytest.KeyPair) error {
		secret, err := security.PackClient(security.Properties{"security.protocol": "SASL_SSL", "sasl.mechanism": "PLAIN",
			"ssl.truststore.location": securitytest.File(t, trusted.CertPEM()), "sasl.username": "link", "sasl.password": password})
		f.check(err)
		_, err = link.Create(client, link.Proposal{Name: "move", Spec: link.Spec{Bootstrap: []string{source.broker.Addr()}}, Secret: secret})
		return err
	}
	for want, err := range map[string]error{"SASL_AUTHENTICATION_FAILED": create("wrong", ca), "certificate": create("link-password", securitytest.NewCA())} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want %s", err, want)
		}
	}
	f.check(create("link-password", ca))
	f.await("links", `"topic":"orders","state":"mirroring","lag":0`)
	f.expect("topics/orders/records", 200, "first")
	f.expect("/metrics", 200, `pawl_link_topics{link="move",state="mirroring"} 1`)

	f.check(source.broker.Shutdown())
	f.await("links", `"topic":"orders","state":"mirroring","lag":null`)
	f.await("/metrics", `pawl_link_unknown_lag_partitions{link="move"} 1`)
	f.await("health", "link move cannot copy everything")
	_, err := link.Failover(client, "move", nil)
	f.check(err)
	f.check(f.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("second")}).FirstErr())
	f.expect("topics/orders/records/0/1", 200, "second")
}
