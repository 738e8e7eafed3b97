package cluster

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/standalone"
	"github.com/pawlbroker/pawl/cmd/pawl/cli"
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

func TestUpgradeListsWhatExpiresAndRaisesTheLevel(t *testing.T) {
	p, client := realBroker(t, func(c *standalone.Config) { c.Node.BootstrapLevel = metadata.LevelBase })
	day := 24 * time.Hour
	for topic, config := range map[string][2]string{
		"by-size":   {"retention.bytes", "10"},
		"by-time":   {"retention.ms", "86400000"},
		"compacted": {"cleanup.policy", "compact"},
		"kept":      {"retention.ms", "-1"},
		"recent":    {"cleanup.policy", "delete"},
	} {
		if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, map[string]*string{config[0]: &config[1]}, topic); err != nil {
			t.Fatal(err)
		}
		for _, age := range []time.Duration{3 * day, 2 * day, 0} {
			r := &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte("v"), Timestamp: time.Now().Add(-age)}
			if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}

	dry := decode[upgradeResult](t, p.ok("upgrade", "--dry-run", "--json"))
	if dry.Upgraded || dry.From != metadata.LevelBase || dry.To != metadata.NewestLevel || len(dry.Cleanup) != 3 {
		t.Fatalf("dry run: %+v", dry)
	}
	if e := dry.Cleanup[0]; e.Topic != "by-size" || e.ExcessBytes != e.Bytes-10 || e.ExpiredRecords != 0 {
		t.Errorf("by size: %+v", e)
	}
	if e := dry.Cleanup[1]; e.Topic != "by-time" || e.Records != 3 || e.ExpiredRecords != 2 {
		t.Errorf("by time: %+v", e)
	}
	if e := dry.Cleanup[2]; e.Topic != "compacted" || !e.Compact || e.ExpiredRecords != 0 {
		t.Errorf("compacted: %+v", e)
	}

	for _, step := range [][2]string{
		{"upgrade --dry-run", "up to 2 records expire"},
		{"health", "notice: upgrade pending"},
		{"upgrade", "raised pawl.version from 1"},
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
	p, _ := realBroker(t, func(c *standalone.Config) { c.Node.MaxLevel = metadata.LevelBase })
	p.refused(cli.ExitFailure, "node 1 supports at most level 1", "upgrade")
	p.refused(cli.ExitFailure, "node 1 supports at most level 1", "upgrade", "--dry-run")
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

func TestReservedTopicBlocksUpgrade(t *testing.T) {
	p, client := realBroker(t, func(c *standalone.Config) { c.Node.BootstrapLevel = metadata.LevelCompatibility })
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, metadata.ShareGroupState); err != nil {
		t.Fatal(err)
	}
	p.refused(cli.ExitFailure, "pawl topic delete "+metadata.ShareGroupState+" --force", "upgrade")
	if _, err := kadm.NewClient(client).DeleteTopic(t.Context(), metadata.ShareGroupState); err != nil {
		t.Fatal(err)
	}
	p.ok("upgrade")
}
