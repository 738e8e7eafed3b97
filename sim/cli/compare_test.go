package cli_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/internal/testutil/longtest"
	"github.com/pawlbroker/pawl/sim/cli/internal/comparison"
)

// experiment runs the command under a heading of docs/simulation/experiments.md with a few seeds. It returns a function that
// gives a metric's mean in the variant with the given values.
func experiment(t *testing.T, heading, seeds string) func(metric, values string) float64 {
	t.Helper()
	page, err := os.ReadFile("../../docs/simulation/experiments.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## "+heading)
	_, command, _ := strings.Cut(section, "```sh\n")
	command, _, found := strings.Cut(command, "```")
	if !found {
		t.Fatalf("no command under %q", heading)
	}
	args := append(splitCommand(strings.ReplaceAll(command, "\\\n", "")), "--seeds", seeds, "--json")
	status, out, errs := pawlsim(args...)
	var result comparison.Result
	if err := json.Unmarshal([]byte(out), &result); err != nil || status != 0 {
		t.Fatalf("status %d: %s%v", status, errs, result.Failures)
	}
	return func(metric, values string) float64 {
		t.Helper()
		for _, v := range result.Variants {
			if strings.Join(v.Values, " ") == values {
				return v.Estimates[metric].Mean
			}
		}
		t.Fatalf("no variant %q", values)
		return 0
	}
}

func wantLess(t *testing.T, what string, a, b float64) {
	t.Helper()
	if a >= b {
		t.Errorf("%s: %f is not less than %f", what, a, b)
	}
}

func TestReplicationExperiment(t *testing.T) {
	longtest.Skip(t)
	mean := experiment(t, "Acks", "1-4")
	if lost := mean("lost", "all 1 false") + mean("lost", "all 2 false"); lost != 0 {
		t.Errorf("acks=all lost %f records without unclean elections", lost)
	}
	wantLess(t, "acks=1 loses", 0, mean("lost", "1 2 false"))
	wantLess(t, "unclean elections lose", 0, mean("lost", "all 1 true"))
	wantLess(t, "acks=all costs availability", mean("availability", "all 2 false"), mean("availability", "1 2 false"))
	wantLess(t, "a minimum ISR costs availability", mean("availability", "all 2 false"), mean("availability", "all 1 false"))
	wantLess(t, "unclean elections gain availability", mean("availability", "all 1 false"), mean("availability", "all 1 true"))
}

func TestFsyncExperiment(t *testing.T) {
	longtest.Skip(t)
	mean := experiment(t, "Fsync", "1-2")
	for _, values := range []string{"kill fsync", "kill os", "power fsync", "blackout fsync"} {
		if lost := mean("lost", values); lost != 0 {
			t.Errorf("%s lost %f records", values, lost)
		}
	}
	wantLess(t, "a blackout loses more than single power failures", mean("lost", "power os"), mean("lost", "blackout os"))
	wantLess(t, "fsync costs latency", mean("latency_p50", "kill os"), mean("latency_p50", "kill fsync"))
}

func TestRebalanceExperiment(t *testing.T) {
	longtest.Skip(t)
	mean := experiment(t, "Rebalances", "1-2")
	for _, incremental := range []string{"consumer", "classic+partition.assignment.strategy=cooperative-sticky"} {
		wantLess(t, incremental+" interrupts", 2*mean("interrupted", incremental), mean("interrupted", "classic"))
		wantLess(t, incremental+" pauses", mean("pause", incremental), mean("pause", "classic"))
	}
}

func TestCompareWritesATableAndAPage(t *testing.T) {
	file := filepath.Join(t.TempDir(), "out.html")
	status, out, errs := pawlsim("compare", "--vary", "acks=1,all", "--seeds", "1-2", "--duration", "1s", "--faults", "none", "--out", file)
	page, err := os.ReadFile(file)
	if status != 0 || err != nil || !strings.Contains(out, "over 2 seeds") {
		t.Fatalf("status %d, %v: %s%s", status, err, out, errs)
	}
	// Nine metrics, two variants and two seeds.
	if n := strings.Count(string(page), `class="sample"`); n != 36 || strings.Contains(string(page), "NaN") || strings.Contains(string(page), "http") {
		t.Errorf("%d samples in %s", n, page)
	}
}

// A disk so slow that the cluster does not form fails without a bug.
func TestAFailedRunFailsCompareAndCanBeRepeated(t *testing.T) {
	status, out, errs := pawlsim("compare", "--vary", "disk_us=100,1000000000", "--seeds", "1-2", "--duration", "100ms", "--out", filepath.Join(t.TempDir(), "out.html"))
	_, repro, _ := strings.Cut(out, "reproduce: ")
	repro, _, _ = strings.Cut(repro, "\n")
	if status != 1 || repro == "" {
		t.Fatalf("status %d: %s%s", status, out, errs)
	}
	if status, out, errs := pawlsim(splitCommand(repro)...); status != 1 || !strings.Contains(out, "stuck") {
		t.Errorf("%s: status %d: %s%s", repro, status, out, errs)
	}
}

func TestCompareRejectsBadInput(t *testing.T) {
	for flags, want := range map[string]string{
		"--build a":                                "want NAME=PATH",
		"--build a=no/such/file":                   "a=no/such/file",
		"--build a=/usr/bin/true":                  "a=/usr/bin/true cannot be paired",
		"--build a=/bin/echo --build a=/bin/sleep": "a name of its own",
		"--skip-check logs":                        `unknown check "logs"`,
		"--checks some":                            "want all or promises",
		"--vary acks=1":                            "two or more",
		"--vary acks=1,2":                          "all | -1 | 1 | 0",
		"--vary acks=all,-1":                       "same configuration",
		"--vary ack=1,all":                         "the nearest are acks",
		"--vary faults=kill,plague":                "blackout",
		"--vary acks=1,all --set acks=0":           "another flag",
		"--vary acks=1,all --seeds 1":              "two seeds",
		"--vary acks=1,all --workload access":      "appendlog, groups",
		"--vary acks=1,all --faults respite":       "cannot have",

		"--vary min.insync.replicas=1,2 --faults wipe": "cannot judge",
	} {
		if status, _, errs := pawlsim(splitCommand("pawlsim compare " + flags)...); status != 2 || !strings.Contains(errs, want) {
			t.Errorf("%s: status %d: %s", flags, status, errs)
		}
	}
}

func TestJoinedFaultsShareTheRateUnlessItIsSet(t *testing.T) {
	const compare = "pawlsim compare --vary faults=kill,kill+disk-missing --seeds 1-2 --duration 100ms --jobs 1 --json"
	for flags, want := range map[string]int{"": 1, " --set every_ms.kill=2000": 2} {
		status, out, errs := pawlsim(splitCommand(compare + flags)...)
		configs := regexp.MustCompile(`"config":"[^"]*every_ms.kill=2000\b`).FindAllString(out, -1)
		if status != 0 || len(configs) != want || !strings.Contains(out, "share one rate") {
			t.Errorf("%q: status %d, %d variants have a kill every 2 s, want %d: %s%s", flags, status, len(configs), want, out, errs)
		}
	}
}

func TestQuorumCommitDoesNotWaitForASlowDisk(t *testing.T) {
	const scenario = "../../docs/simulation/scenarios/commit/2-slow-disk.yaml"
	status, out, errs := pawlsim("compare", "--scenario", scenario, "--vary", "pawl.commit=isr,quorum", "--seeds", "1-2", "--json")
	var result comparison.Result
	if err := json.Unmarshal([]byte(out), &result); err != nil || status != 0 {
		t.Fatalf("status %d: %s%v", status, errs, result.Failures)
	}
	wantLess(t, "p99 with isr", 100, result.Variants[0].Estimates["latency_p99"].Mean)
	wantLess(t, "p99 with quorum", result.Variants[1].Estimates["latency_p99"].Mean, 15)
}
