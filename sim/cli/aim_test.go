package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The test binary has no counters, so no run reaches a point.
func TestUnreachedChange(t *testing.T) {
	const points = `{"Points": [{"Position": "a.go:7", "Function": "G"}, {"Position": "broker/handover.go:9", "Function": "F"}]}`
	gaps := filepath.Join(t.TempDir(), "gaps")
	var out strings.Builder
	cmd := aimCommand()
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	cmd.SetArgs([]string{"--runs=1", "--jobs=2", "--out", gaps})
	cmd.SetIn(strings.NewReader(points))
	cmd.SetOut(&out)
	if err := cmd.Execute(); !errors.Is(err, errRunFailed) {
		t.Errorf("got %v, want %v", err, errRunFailed)
	}
	const opening = "Unreached decisions:\na.go:7: G: not reached\nbroker/handover.go:9: F: not reached\n1 seeds"
	const ending = "unreached decisions: 2\n"
	if got := out.String(); !strings.HasPrefix(got, opening) || !strings.HasSuffix(got, ending) {
		t.Errorf("got\n%swant %q first and %q last", got, opening, ending)
	}
	if text, err := os.ReadFile(gaps); !strings.HasPrefix(string(text), "a.go:7: not reached\n") {
		t.Errorf("the file has %q: %v", text, err)
	}
}
