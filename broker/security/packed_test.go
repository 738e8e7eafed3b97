package security

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/security/securitytest"
)

func TestPackedClientNeedsNoFiles(t *testing.T) {
	ca := securitytest.NewCA()
	trust, key := securitytest.File(t, ca.CertPEM()), securitytest.File(t, ca.Issue("link").PEM())
	packed, err := PackClient(Properties{"security.protocol": "SASL_SSL", "ssl.truststore.location": trust, "ssl.keystore.location": key,
		"sasl.mechanism": "PLAIN", "sasl.username": "link", "sasl.password": "secret"})
	if err != nil || os.Remove(trust) != nil || os.Remove(key) != nil {
		t.Fatal(err)
	}
	cfg, mechanism, err := PackedClient(packed)
	if err != nil {
		t.Fatal(err)
	}
	if pair, _ := cfg.GetClientCertificate(nil); pair.Leaf == nil || cfg.RootCAs == nil || mechanism.Name() != "PLAIN" {
		t.Error("a store or the mechanism is missing")
	}
}

func TestPackedClientOpensNoFile(t *testing.T) {
	path := securitytest.File(t, securitytest.NewCA().PEM())
	const endpoint = "sasl.oauthbearer.token.endpoint.url"
	for _, props := range []Properties{
		{"ssl.keystore.location": path},
		{"ssl.ca.location": path},
		{endpoint: "file:" + path},
		{endpoint: "https://127.0.0.1", "sasl.jaas.config": moduleClass(oauthMechanism) + ` required ssl.keystore.location="` + path + `";`},
	} {
		props["security.protocol"], props["sasl.mechanism"] = "SASL_SSL", oauthMechanism
		packed, _ := json.Marshal(packedClient{Properties: props})
		if _, _, err := PackedClient(packed); err == nil || !strings.Contains(err.Error(), "not packed") && !strings.Contains(err.Error(), "token file") {
			t.Errorf("%s: got %v", packed, err)
		}
	}
}
