package offline_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/storage/record"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// findInDump returns the first file whose dump matches expr, and the submatches.
func findInDump(t *testing.T, glob, expr string) (name string, match []string) {
	names, err := filepath.Glob(glob)
	must(t, err)
	for _, name := range names {
		out, _, code := run(t, "dump", name)
		if match := regexp.MustCompile(expr).FindStringSubmatch(out); match != nil && code == cli.ExitOK {
			return name, match
		}
	}
	return "", nil
}

// compacted returns a data directory in which a tombstone has replaced offset 0.
func compacted(t *testing.T) string {
	cfg := standalone.DefaultConfig(1)
	cfg.DataDir, cfg.Listen = t.TempDir(), "127.0.0.1:0"
	var err error
	cfg.Node.Broker, err = metadata.NewBrokerConfig([]metadata.Config{
		{Name: "log.cleanup.policy", Value: "compact"},
		{Name: "log.cleaner.backoff.ms", Value: "10"},
		{Name: "log.cleaner.max.compaction.lag.ms", Value: "10"},
		{Name: "log.retention.check.interval.ms", Value: "10"},
		{Name: "log.segment.delete.delay.ms", Value: "0"},
	})
	must(t, err)
	b, err := standalone.Start(cfg, slog.New(slog.DiscardHandler))
	must(t, err)
	defer func() { must(t, b.Shutdown()) }()
	c, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.AllowAutoTopicCreation(), kgo.DisableIdempotentWrite())
	must(t, err)
	defer c.Close()
	for _, r := range []*kgo.Record{kgo.KeyStringRecord("k", "old"), {Key: []byte("k")}, kgo.KeyStringRecord("last", "lets the tombstone expire")} {
		r.Topic = "t"
		must(t, c.ProduceSync(t.Context(), r).FirstErr())
	}
	for poll, timeout := time.Tick(10*time.Millisecond), time.After(time.Minute); ; {
		for _, glob := range []string{"/journal/*", "/checkpoint"} {
			if name, _ := findInDump(t, cfg.DataDir+glob, ` clean=3 `); name != "" {
				return cfg.DataDir
			}
		}
		select {
		case <-poll:
		case <-timeout:
			t.Fatal("the log was not compacted")
		}
	}
}

func TestCompactedLog(t *testing.T) {
	dir := compacted(t)
	if out, errs, code := run(t, "check", "--data-dir", dir); code != cli.ExitOK {
		t.Fatalf("check: exit %d, %q, %q", code, out, errs)
	}
	if name, _ := findInDump(t, dir+"/logs/*.log", `offsets=\[1,2\).* delete_horizon=\d+\n`); name == "" {
		t.Error("dump shows no delete horizon")
	}
	name, match := findInDump(t, dir+"/logs/*.log", `pos=0 bytes=(\d+) offsets=\[0,1\).* gap\n`)
	if name == "" {
		t.Fatal("dump shows no gap")
	}

	// A well-formed gap that hides the tombstone's offset is still corruption.
	wider := record.Gap(0, 2, 0)
	if match[1] != strconv.Itoa(len(wider)) {
		t.Fatalf("gap of %s bytes, want %d", match[1], len(wider))
	}
	segment, err := os.ReadFile(name)
	must(t, err)
	copy(segment, wider)
	must(t, os.WriteFile(name, segment, 0o644))
	if out, _, code := run(t, "check", "--data-dir", dir); code != cli.ExitFailure || !strings.Contains(out, filepath.Base(name)) {
		t.Fatalf("check of a changed gap: exit %d, %q", code, out)
	}
}
