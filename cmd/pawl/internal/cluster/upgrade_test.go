package cluster

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

// realBroker starts a single-node cluster in this process.
func realBroker(t *testing.T, configure func(*standalone.Config)) (pawl, *kgo.Client) {
	t.Helper()
	cfg := standalone.DefaultConfig(1)
	cfg.DataDir, cfg.Listen = t.TempDir(), "127.0.0.1:0"
	configure(&cfg)
	b, err := standalone.Start(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Shutdown(); err != nil {
			t.Error(err)
		}
	})
	<-b.Ready()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return pawl{t: t, brokers: b.Addr()}, client
}

func TestUpgradeRaisesTheLevel(t *testing.T) {
	p, _ := realBroker(t, func(c *standalone.Config) { c.Node.BootstrapLevel = metadata.FloorLevel })
	dry := decode[upgradeResult](t, p.ok("upgrade", "--dry-run", "--json"))
	if dry.Upgraded || dry.From != metadata.FloorLevel || dry.To != metadata.NewestLevel {
		t.Fatalf("dry run: %+v", dry)
	}
	for _, step := range [][2]string{
		{"upgrade --dry-run", "can be raised"},
		{"health", "notice: upgrade pending"},
		{"upgrade", fmt.Sprint("raised pawl.version from ", metadata.FloorLevel)},
		{"upgrade", "is already"},
	} {
		if got := p.ok(strings.Fields(step[0])...); !strings.Contains(got, step[1]) {
			t.Errorf("%s: got %q, want %q", step[0], got, step[1])
		}
	}
	if got := p.ok("health"); strings.Contains(got, "upgrade") { // the host may cause other notices, such as disk-low
		t.Errorf("health after the upgrade: %s", got)
	}
}

func TestOldNodeBlocksUpgrade(t *testing.T) {
	p, _ := realBroker(t, func(c *standalone.Config) { c.Node.MaxLevel = metadata.FloorLevel })
	p.refused(cli.ExitFailure, fmt.Sprint("node 1 supports at most level ", metadata.FloorLevel), "upgrade")
	p.refused(cli.ExitFailure, fmt.Sprint("node 1 supports at most level ", metadata.FloorLevel), "upgrade", "--dry-run")
}

func TestHealthReportsFullDisk(t *testing.T) {
	reserve, err := metadata.NewBrokerConfig([]metadata.Config{{Name: "pawl.disk.reserve.bytes", Value: "1000000000000000000"}})
	if err != nil {
		t.Fatal(err)
	}
	p, _ := realBroker(t, func(c *standalone.Config) { c.Node.Broker = reserve })
	// The broker measures its disk shortly after it has started.
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		code, out, _ := p.run("health")
		if code == cli.ExitFailure && strings.Contains(out, "disk full on node 1") {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("exit %d: %s", code, out)
		}
	}
}
