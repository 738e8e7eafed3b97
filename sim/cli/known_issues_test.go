package cli_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/cli/internal/knownissue"
	"github.com/pawlbroker/pawl/sim/internal/measure"
)

// make test-known-issues runs these.
const knownIssues = "../../docs/simulation/scenarios/limits"

func TestEveryLimitHasAScenario(t *testing.T) {
	issues, err := knownissue.Load(knownIssues)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range measure.Limits() {
		want := knownissue.Verdict{Kind: knownissue.Limit, Name: name}
		if !slices.ContainsFunc(issues, func(i knownissue.Issue) bool { return i.Verdict == want }) {
			t.Errorf("no file in %s has the verdict %q", knownIssues, want)
		}
	}
}

// writeIssue returns a directory with one scenario, which passes.
func writeIssue(t *testing.T, header string) (dir string) {
	t.Helper()
	return filepath.Dir(writeScenario(t, header+"\n{zones: {a: [1]}, voters: [1], topics: {t: {partitions: 1}}, load: {duration: 1s, rate: 1}}"))
}

func TestKnownIssueMustOccur(t *testing.T) {
	requireOutput(t, 1, "no longer occurs", "known-issues", writeIssue(t, "# verdict: fails clients resume"))
	requireOutput(t, 1, "no longer occurs", "known-issues", writeIssue(t, "# verdict: limit acks-1"))
	sequence := requireOutput(t, 0, "events:", "incidents", "sequence/1", "--print")
	requireOutput(t, 1, `got "unknown"`, "known-issues", filepath.Dir(writeScenario(t, "# verdict: worse\n"+sequence)), "--cpu-limit", "1ns")
	worse := writeIssue(t, "# verdict: worse")
	requireOutput(t, 0, "0 occur as expected, 0 do not, 1 were not compared", "known-issues", worse)
	requireOutput(t, 1, "no longer occurs", "known-issues", worse, "--baseline", os.Args[0])
}

// A disk so slow that no topic can be created fails without a bug.
func TestSavedSeedBecomesAKnownIssue(t *testing.T) {
	dir, sweep := t.TempDir(), []string{"sweep", "--once", "--seeds", "1", "--duration", "100ms", "--nodes", "1"}
	failing := slices.Concat(sweep, []string{"--set", "disk_us=100000000"})
	requireOutput(t, 1, "seed-1.plan", slices.Concat(failing, []string{"--save", dir})...)
	requireOutput(t, 0, "seed-1.plan: fails operations complete", "known-issues", dir)
	requireOutput(t, 0, "1 known issues, 0 failed", slices.Concat(failing, []string{"--known-issues", dir})...)
	requireOutput(t, 1, "1 known issues, 1 failed", slices.Concat(failing, []string{"--known-issues", dir, "--seeds", "1-2"})...)
	requireOutput(t, 1, "only 0% of the runs", slices.Concat(failing, []string{"--known-issues", dir, "--min-checked", "1"})...)
	requireOutput(t, 1, "remove this run from its line seen-in", slices.Concat(sweep, []string{"--known-issues", dir})...)
}

func TestDirectoryWithoutKnownIssuesIsRejected(t *testing.T) {
	requireOutput(t, 2, "has no scenario or plan", "known-issues", t.TempDir())
}

func TestRunWithoutSomeChecksIsNotFullyChecked(t *testing.T) {
	sweep := []string{"sweep", "--once", "--seeds", "1", "--duration", "100ms", "--nodes", "1", "--faults", "none", "--min-checked", "100"}
	requireOutput(t, 0, "1 fully checked", sweep...)
	requireOutput(t, 1, "0 excused, 1 waived", append(sweep, "--checks", "promises")...)
	requireOutput(t, 0, "0 excused, 1 waived", "incidents", "sequence/1", "--checks", "promises")
}

func TestUnfinishedSequenceIsSavedAndNeverExpected(t *testing.T) {
	dir, listed := t.TempDir(), writeIssue(t, "# verdict: fails the run ends\n# seen-in: sequence/1")
	requireOutput(t, 1, "0 known issues, 0 failed, 1 unknown", "incidents", "sequence/1", "--cpu-limit", "1ns", "--known-issues", listed, "--save", dir)
	requireOutput(t, 2, `sequence-1.yaml: the verdict is "unknown"`, "known-issues", dir)
}

func TestListedSequenceMustFail(t *testing.T) {
	listed := writeIssue(t, "# verdict: fails clients resume\n# seen-in: sequence/1")
	out := requireOutput(t, 1, "remove this run from its line seen-in", "incidents", "sequence/1", "--known-issues", listed, "--min-checked", "1")
	if want := "FAIL: only 0% of the runs were fully checked"; !strings.Contains(out, want) {
		t.Errorf("want %q in: %s", want, out)
	}
}

func TestKnownIssueMistakesAreUsageErrors(t *testing.T) {
	invalid := filepath.Dir(writeScenario(t, "# verdict: worse\nzones: 1"))
	requireOutput(t, 2, "want one directory", "known-issues")
	requireOutput(t, 2, "absent", "known-issues", "absent")
	requireOutput(t, 2, "scenario.yaml: line 2", "sweep", "--known-issues", invalid)
	requireOutput(t, 2, "want a directory", "sweep", "--save", "")
	requireOutput(t, 2, "--save: mkdir", "sweep", "--save", filepath.Join(invalid, "scenario.yaml"))
	requireOutput(t, 2, "from 0 to 100", "incidents", "sequence/1", "--min-checked", "101")
	requireOutput(t, 2, "only to sequences", "incidents", "power-cut", "--known-issues", knownIssues)
	requireOutput(t, 2, "cannot be used with --print", "incidents", "sequence/1", "--print", "--save", invalid)
}
