package standalone

import (
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/server/internal/history"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

func withMonitor(t *testing.T, cfg Config, intervalMs string) Config {
	var err error
	cfg.Node.Broker, err = metadata.NewBrokerConfig([]metadata.Config{
		{Name: "pawl.monitor.interval.ms", Value: intervalMs}, {Name: health.RulesSetting, Value: "certificate-expiry.threshold=400"},
	})
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestHistorySurvivesARestart(t *testing.T) {
	cfg := secureConfig(t, nil, "PLAINTEXT")
	b := startSecure(t, withMonitor(t, cfg, "20"))
	echoRecords(t, secureClient(t, b, props{"security.protocol": "PLAINTEXT"}), "orders")
	recorded := func() bool {
		series, _ := b.History().Series(history.Query{Names: []string{"bytes_in", "connections"}, To: math.MaxInt64})
		events, _ := b.History().Events(history.EventQuery{To: math.MaxInt64, Match: func(e *health.Event) bool { return e.Kind == "topic" && e.Topic == "orders" }})
		positive := func(p history.Point) bool { return p.Max > 0 }
		return len(events) == 1 && len(series) == 2 && slices.ContainsFunc(series[0].Points, positive) && slices.ContainsFunc(series[1].Points, positive)
	}
	waitUntil(t, "the history", recorded)
	if err := b.Shutdown(); err != nil {
		t.Fatal(err)
	}
	if b = startSecure(t, withMonitor(t, cfg, "0")); !recorded() {
		t.Error("the history is lost")
	}
}

func TestCertificateNotices(t *testing.T) {
	file := filepath.Join(t.TempDir(), "node.pem")
	write := func(content []byte) {
		if err := os.WriteFile(file, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(securitytest.NewCA().Issue("node").PEM()) // valid for a year
	b := startSecure(t, withMonitor(t, secureConfig(t, props{"ssl.keystore.location": file}, "SSL"), "20"))
	await := func(text string) {
		waitUntil(t, text, func() bool {
			return slices.ContainsFunc(b.ClusterHealth().Notices, func(p health.Problem) bool { return strings.Contains(p.Text, text) })
		})
	}
	await("the keystore of listener SSL expires in 36")
	write([]byte("truncated"))
	await("the keystore of listener SSL cannot be reloaded")
}

func TestSharedCertificateIsReportedOnce(t *testing.T) {
	ca := securitytest.NewCA()
	stores := props{"ssl.keystore.key": string(ca.Issue("node").PEM()), "ssl.truststore.certificates": string(ca.CertPEM()), "pawl.http.tls": "true"}
	b := startSecure(t, withMonitor(t, secureConfig(t, stores, "SSL"), "0"))
	if got := b.hostReport().Certificates; len(got) != 2 {
		t.Errorf("got %+v, want the node's certificate and the CA's", got)
	}
}

func TestConnectionLeakIsNamed(t *testing.T) {
	cfg := withMonitor(t, secureConfig(t, nil, "PLAINTEXT"), "20")
	cfg.TCP.MaxConnections = 5
	b := startSecure(t, cfg)
	var conns []net.Conn
	leakUntil := func(open int, kind health.Kind) {
		for len(conns) < open {
			conn, err := net.Dial("tcp", b.Addr())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			conns = append(conns, conn)
		}
		waitUntil(t, string(kind), func() bool {
			s := b.ClusterHealth()
			return slices.ContainsFunc(slices.Concat(s.Problems, s.Notices), func(p health.Problem) bool {
				return p.Kind == kind && strings.Contains(p.NextStep, "a leak at 127.0.0.1")
			})
		})
	}
	leakUntil(4, health.LimitNear)
	leakUntil(6, health.RequestsFailing)
	conns[0].Close()
	waitUntil(t, "health", func() bool { return len(b.ClusterHealth().Problems) == 0 })
}
