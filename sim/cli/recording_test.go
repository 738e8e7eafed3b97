package cli_test

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/monitor/recording"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// nobody is a world that answers nothing.
type nobody struct{}

func (nobody) Now() clock.Instant                   { return 0 }
func (nobody) Wall() record.Timestamp               { return 0 }
func (nobody) Submit(job.Job)                       {}
func (nobody) Reply(broker.Caller, wire.Response)   {}
func (nobody) Log(slog.Level, string, ...slog.Attr) {}

func TestReplayHasARealNodeDecideAgain(t *testing.T) {
	var items bytes.Buffer
	world := nobody{}
	n := recording.New(&items, broker.DefaultConfig(3, "c"),
		broker.Env{Clock: world, Disk: world, Network: world, Log: world, Rand: rand.New(rand.NewPCG(1, 2))})
	started := items.Len()
	n.Step(broker.Wake{})
	whole := recording.AppendBlock(recording.AppendBlock(nil, items.Bytes()[:started]), items.Bytes()[started:])
	damaged := bytes.Clone(whole)
	damaged[len(damaged)-1]++
	dir := t.TempDir()
	for _, c := range []struct {
		what   string
		file   []byte
		status int
		want   []string
	}{
		{"whole", whole, 0, []string{"n3       start\n", "n3       wake\n", "node 3, 0s: replay matches 2 events, ", "\n  recording ends: the node was killed or is still running\n"}},
		{"torn", whole[:len(whole)-1], 0, []string{"replay matches 1 events, ", "\n  recording ends: the node was killed or is still running; its last block, at byte ", " is torn\n"}},
		{"damaged", damaged, 1, []string{"replay matches 1 events, ", "\n  replay stopped: corrupt recording: checksum mismatch in the block at byte "}},
	} {
		if err := os.WriteFile(filepath.Join(dir, "node-3"+recording.Suffix), c.file, 0o600); err != nil {
			t.Fatal(err)
		}
		status, out, errs := pawlsim("replay", "--bundle", dir)
		if status != c.status || errs != "" {
			t.Errorf("%s: status %d: %s", c.what, status, errs)
		}
		for _, want := range c.want {
			if !strings.Contains(out, want) {
				t.Errorf("%s: no %q in\n%s", c.what, want, out)
			}
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "node-3"+recording.Suffix), whole, 0o600); err != nil {
		t.Fatal(err)
	}
	if status, _, errs := pawlsim("replay", "--bundle", dir, "--only", "n3,n9"); status != 2 || !strings.Contains(errs, `"n9": want one of the recorded nodes: n3`) {
		t.Errorf("an unknown node: status %d: %s", status, errs)
	}
	if status, _, errs := pawlsim("replay", "--bundle", t.TempDir()); status == 0 || !strings.Contains(errs, "no *.recording file found") {
		t.Errorf("an empty directory: status %d: %s", status, errs)
	}
}
