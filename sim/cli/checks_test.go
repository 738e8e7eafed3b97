package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A disk so slow that the cluster does not form fails the check "operations complete" without a bug.
func TestChecksThatWereOffAreRecordedAndReplayed(t *testing.T) {
	const run = "pawlsim run --baseline --duration 100ms --set disk_us=1000000000"
	const off = `checks that were off: all checks of pawl's design, and its assertions; "operations complete"`
	if status, out, errs := pawlsim(splitCommand(run + " --checks promises")...); status != 1 {
		t.Fatalf("a stall passes the promises: status %d: %s%s", status, out, errs)
	}
	args := append(splitCommand(run+" --checks promises"), "--skip-check", "operations complete")
	status, out, errs := pawlsim(args...)
	if status != 0 || !strings.Contains(out, off) || !strings.Contains(out, "not fully checked") {
		t.Fatalf("status %d: %s%s", status, out, errs)
	}

	dir := t.TempDir()
	_, result, _ := pawlsim(append(args, "--json")...)
	bundle, plan := filepath.Join(dir, "run.json"), filepath.Join(dir, "run.plan")
	if err := os.WriteFile(bundle, []byte(result), 0o644); err != nil {
		t.Fatal(err)
	}
	if status, out, errs := pawlsim("replay", "--bundle", bundle, "--trace", os.DevNull); status != 0 || !strings.Contains(out, off) {
		t.Errorf("the replay of a result: status %d: %s%s", status, out, errs)
	}
	shrink := strings.Replace(run, "run", "shrink", 1) + " --checks promises --runs 0 --out " + plan
	if status, out, errs := pawlsim(splitCommand(shrink)...); status != 0 {
		t.Fatalf("status %d: %s%s", status, out, errs)
	}
	status, out, errs = pawlsim("replay", "--bundle", plan, "--trace", os.DevNull, "--skip-check", "operations complete")
	if status != 0 || !strings.Contains(out, off) {
		t.Errorf("the replay of a plan: status %d: %s%s", status, out, errs)
	}
}
