package cli

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/mutants"
)

// readTimeline returns the JSON that a report embeds, gzipped and in base64.
func readTimeline(t *testing.T, report string) []byte {
	page, readErr := os.ReadFile(report)
	encoded := regexp.MustCompile(`H4sI[\w+/=]+`).Find(page)
	z, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(encoded)))
	if err != nil {
		t.Fatal(readErr, err)
	}
	text, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// The test binary stands for the mutant's, and a disk too slow to create a topic for its bug.
func TestAMutantsReportAdvisesItsOwnBinary(t *testing.T) {
	self, err := os.Executable()
	binary := filepath.Join(t.TempDir(), "X01.exe")
	if err := errors.Join(err, os.Symlink(self, binary)); err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	z, k := zooFlags{out: ".", shrinkRuns: 1}, killResult{ExpectedFailure: &detection{Seed: 1}}
	m := mutants.Mutant{ID: "X01", Title: "a slow disk", Size: "small", Workload: "all", Nodes: "1", Duration: "100ms", Faults: "none", Set: "disk_us=100000000"}
	if err := errors.Join(z.shrinkFailure(binary, m, &k), os.Remove(binary)); err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(readTimeline(t, k.Report), []byte("X01: a slow disk")) {
		t.Error("the report does not name the planted bug")
	}
	advice := regexp.MustCompile(`[^"]*X01.exe replay --bundle [^"]*`).Find(readTimeline(t, k.Report))
	if advice == nil {
		t.Fatal("the report does not name the mutant's binary")
	}
	if out, err := exec.Command("sh", "-c", string(advice)+" --trace ''").CombinedOutput(); err == nil || !strings.Contains(string(out), "reproduce: "+string(advice)) {
		t.Errorf("%s: %v, want a failed run:\n%s", advice, err, out)
	}
}

func TestSeedBudgetHasAFloorAndGrowsWithTheBaseline(t *testing.T) {
	for usual, want := range map[int]int{1: 330, 100: 3300} {
		if got := seedBudget(usual); got != want {
			t.Errorf("%d seeds for one that takes %d, want %d", got, usual, want)
		}
	}
}

func TestOneUnluckyMutantIsNoSlowdown(t *testing.T) {
	var d slowdown
	for range 9 {
		d.add(2, 2)
	}
	if d.add(seedBudget(1), 1); d.exceedsLimit() {
		t.Errorf("the mean is %.1f", d.mean())
	}
}

func TestASimulatorThatHasBecomeWeakerShowsInManyMutants(t *testing.T) {
	for _, c := range []struct {
		mutants, seeds int
		want           bool
	}{{9, 40, false}, {10, 29, false}, {10, 31, true}} {
		var d slowdown
		for range c.mutants {
			d.add(c.seeds, 10)
		}
		if d.exceedsLimit() != c.want {
			t.Errorf("%d mutants that take %d seeds and not 10: %t", c.mutants, c.seeds, d.exceedsLimit())
		}
	}
}
