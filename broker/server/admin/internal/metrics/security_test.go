package metrics

import (
	"crypto/tls"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

func TestSecuredBroker(t *testing.T) {
	ca := securitytest.NewCA()
	stores := func(name string) map[string]string {
		return map[string]string{"ssl.truststore.certificates": string(ca.CertPEM()), "ssl.keystore.key": string(ca.Issue(name).PEM())}
	}
	login := func(name string) []kgo.Opt {
		properties := security.Properties(stores(name))
		properties["security.protocol"] = "SSL"
		opts, err := security.ClientOptions(properties)
		if err != nil {
			t.Fatal(err)
		}
		return opts
	}
	cfg := standalone.DefaultConfig(1)
	cfg.Listeners, cfg.Security = []standalone.Listener{{Name: "SSL", Listen: "127.0.0.1:0"}}, stores("node")
	cfg.Security["ssl.client.auth"] = "required"
	var err error
	cfg.Node.Broker, err = metadata.NewBrokerConfig([]metadata.Config{
		{Name: "authorizer.class.name", Value: "org.apache.kafka.metadata.authorizer.StandardAuthorizer"},
		{Name: "super.users", Value: "User:CN=admin"},
	})
	if err != nil {
		t.Fatal(err)
	}
	f := startWith(t, cfg, login("admin")...)
	f.must(f.admin.CreateTopic(t.Context(), 1, 1, nil, "a"))
	f.produce("a", 0, time.Hour)
	f.commit("g", "a", 0)

	guest, err := kadm.NewOptClient(append(login("guest"), kgo.SeedBrokers(f.broker.Addr()))...)
	f.must(nil, err)
	defer guest.Close()
	if _, err := guest.DeleteTopic(t.Context(), "a"); err == nil {
		t.Fatal("a guest deleted a topic")
	}
	keyPEM := []byte(cfg.Security["ssl.keystore.key"])
	key, err := tls.X509KeyPair(keyPEM, keyPEM)
	f.must(nil, err)
	got := f.expect(map[string]float64{
		`pawl_certificate_expiry_timestamp_seconds{listener="SSL",store="keystore"}`: float64(key.Leaf.NotAfter.Unix()),
		`pawl_certificate_reload_failed{listener="SSL",store="keystore"}`:            0,
	})
	for name, least := range map[string]float64{
		`kafka_server_socket_server_metrics_connection_count{listener="SSL"}`:                1,
		`kafka_server_socket_server_metrics_successful_authentication_total{listener="SSL"}`: 2,
		`pawl_authorization_denials_total`:                                                   1,
		`pawl_consumergroup_lag_seconds{consumergroup="g"}`:                                  3600, // read without client credentials
	} {
		if got[name] < least {
			t.Errorf("%s is %v, want at least %v", name, got[name], least)
		}
	}
}
