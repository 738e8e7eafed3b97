package standalone

import (
	"crypto/x509"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

func TestRestartIsSafeWhenNewSettingsMayOpenTheKeyStore(t *testing.T) {
	valid := securitytest.NewCA().Issue("node")
	encrypted, err := os.ReadFile("../security/testdata/key-password.p12")
	if err != nil {
		t.Fatal(err)
	}
	path := securitytest.File(t, valid.PEM())
	b := startSecure(t, secureConfig(t, props{"ssl.keystore.location": path}, "SSL"))
	<-b.Ready()
	expired := []security.Certificate{{Listener: security.PeerLabel, NotAfter: time.Now().Add(-time.Minute)}}
	check := func(change string, err error) {
		if err != nil {
			t.Fatal(err)
		}
		if reasons, _ := b.RestartEffects(); strings.Contains(strings.Join(reasons, ""), "could not start again") {
			t.Errorf("%s: the reasons are %q", change, reasons)
		}
		if b.startCheck.run(expired) == nil {
			t.Errorf("%s hides an expired peer certificate", change)
		}
	}
	check("a new password", os.WriteFile(path, encrypted, 0o600))
	check("a new path", os.Remove(path))
}

func TestRestartIsUnsafeWithAKeyStoreThatPreventsAStart(t *testing.T) {
	ca := securitytest.NewCA()
	valid := ca.Issue("node")
	mismatched := strings.Replace(string(valid.PEM()), string(valid.CertPEM()), string(ca.Issue("node").CertPEM()), 1)
	expired := string(ca.Issue("node", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }).PEM())
	for name, c := range map[string]struct {
		peerListen, content string
		starts              bool
	}{
		"renewed":             {"127.0.0.1:0", string(ca.Issue("node").PEM()), true},
		"mismatched":          {"", mismatched, false},
		"truncated JKS":       {"", "\xfe\xed\xfe\xed\x00\x00\x00\x02\x00\x00\x00\x01", false},
		"expired for clients": {"", expired, true},
		"expired for peers":   {"127.0.0.1:0", expired, false},
	} {
		path := securitytest.File(t, valid.PEM())
		cfg := secureConfig(t, props{
			"ssl.keystore.location": path, "ssl.truststore.certificates": string(ca.CertPEM()), "listener.security.protocol.map": "SSL:SSL,CONTROLLER:SSL",
		}, "SSL")
		cfg.Cluster.Listen = c.peerListen
		b := startSecure(t, cfg)
		<-b.Ready()
		if err := os.WriteFile(path, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if reasons, _ := b.RestartEffects(); strings.Contains(strings.Join(reasons, ""), "could not start again") == c.starts {
			t.Errorf("%s: the reasons are %q", name, reasons)
		}
		b.Shutdown()
		b, err := Start(cfg, b.log)
		if (err == nil) != c.starts {
			t.Errorf("%s: the restart's error is %v", name, err)
		}
		if err == nil {
			b.Shutdown()
		}
	}
}
