package cli_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

type runJSON struct {
	Verdict       string
	TraceHash     string `json:"trace_hash"`
	Repro         string
	Faults        map[string]int64
	Adjusted      []string
	LeftOut       []string `json:"faults_left_out"`
	WithoutEffect []string `json:"faults_without_effect"`
}

// splitCommand splits a command line like a shell that knows only double quotes, and drops the program's name.
func splitCommand(line string) (args []string) {
	for i, part := range strings.Split(line, `"`) {
		if i%2 == 1 {
			args = append(args, part)
		} else {
			args = append(args, strings.Fields(part)...)
		}
	}
	return args[1:]
}

func runAsJSON(t *testing.T, line string) (r runJSON) {
	t.Helper()
	status, out, errs := pawlsim(splitCommand(line + " --json")...)
	if err := json.Unmarshal([]byte(out), &r); err != nil || status != 0 {
		t.Fatalf("%s: status %d: %s%s", line, status, out, errs)
	}
	return r
}

func TestWorkloadSelectsAndIsKeptInTheRepro(t *testing.T) {
	const run = "pawlsim run --seed 3 --duration 1s --faults none --workload "
	groups, appendlog := runAsJSON(t, run+"groups"), runAsJSON(t, run+"appendlog")
	if groups.Faults["member: partition given"] == 0 || appendlog.Faults["member: partition given"] != 0 {
		t.Errorf("groups: %v\nappendlog: %v", groups.Faults, appendlog.Faults)
	}
	if again := runAsJSON(t, groups.Repro); again.TraceHash != groups.TraceHash {
		t.Errorf("%s is another run", groups.Repro)
	}
}

func TestAMissingFaultIsReportedAndCanBeForced(t *testing.T) {
	const run = "pawlsim run --seed 1 --duration 500ms --workload appendlog --faults kill"
	if r := runAsJSON(t, run); !slices.Equal(r.LeftOut, []string{"kill"}) {
		t.Errorf("left out: %v", r.LeftOut)
	}
	if _, out, _ := pawlsim(splitCommand(run)...); !strings.Contains(out, "leaves out: kill; --force-faults") {
		t.Error(out)
	}
	if r := runAsJSON(t, run+" --force-faults"); r.Faults["kill"] == 0 || len(r.LeftOut)+len(r.WithoutEffect) > 0 || !strings.Contains(r.Repro, "--force-faults") {
		t.Errorf("%+v", r)
	}
	if r := runAsJSON(t, run+" --set every_ms.kill=100000000"); !slices.Equal(r.WithoutEffect, []string{"kill"}) {
		t.Errorf("without effect: %v", r.WithoutEffect)
	}

	const sweep = "pawlsim sweep --seeds 1-2 --once --jobs 2 --duration 200ms --workload appendlog --faults kill,isolate"
	if _, out, _ := pawlsim(splitCommand(sweep)...); !strings.Contains(out, "fault isolate was left out of 2 of 2 runs") {
		t.Error(out)
	}
	if _, out, _ := pawlsim(splitCommand(sweep + " --json")...); !strings.Contains(out, `"faults_left_out":{"isolate":2`) {
		t.Error(out)
	}
	if status, out, errs := pawlsim(splitCommand(sweep + " --force-faults --nodes 3")...); status != 0 || strings.Contains(out, "left out") {
		t.Error(out, errs)
	}
}

func TestVerbatimRunsWhatIsOtherwiseRejected(t *testing.T) {
	const run = `pawlsim run --duration 100ms --faults none --set "idempotent=1 producer_expiry_ms=100000"`
	if status, _, errs := pawlsim(splitCommand(run)...); status != 2 || !strings.Contains(errs, "--verbatim") {
		t.Fatalf("status %d: %s", status, errs)
	}
	if r := runAsJSON(t, run+" --verbatim"); len(r.Adjusted) > 0 || !strings.Contains(r.Repro, "--verbatim") {
		t.Errorf("%+v", r)
	}
}
