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
	const other = "Unreached decisions in other code:\na.go:7: G: not reached\n1 seeds"
	const both = "Unreached decisions in replication, elections, the quorum and storage recovery:\nbroker/handover.go:9: F: not reached\n" + other
	for _, c := range []struct {
		name, accepted, opening, count string
		err                            error
	}{
		{"without a list", "", both, "2", errRunFailed},
		{"not listed", "# empty", both, "2 outside LIST, of which 1 block a release", errRunFailed},
		{"listed", "broker/handover.go:F .:TestUnreachedChange a reason", other, "1 outside LIST, of which 0 block a release", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			gaps, list := filepath.Join(t.TempDir(), "gaps"), ""
			if c.accepted != "" {
				list = filepath.Join(t.TempDir(), "list")
				if err := os.WriteFile(list, []byte(c.accepted), 0o666); err != nil {
					t.Fatal(err)
				}
			}
			var out strings.Builder
			cmd := aimCommand()
			cmd.SilenceUsage, cmd.SilenceErrors = true, true
			cmd.SetArgs([]string{"--runs=1", "--jobs=2", "--out", gaps, "--accepted", list})
			cmd.SetIn(strings.NewReader(points))
			cmd.SetOut(&out)
			if err := cmd.Execute(); !errors.Is(err, c.err) {
				t.Errorf("got %v, want %v", err, c.err)
			}
			ending := "unreached decisions: " + strings.Replace(c.count, "LIST", list, 1) + "\n"
			if got := out.String(); !strings.HasPrefix(got, c.opening) || !strings.HasSuffix(got, ending) {
				t.Errorf("got\n%swant %q first and %q last", got, c.opening, ending)
			}
			if text, err := os.ReadFile(gaps); !strings.HasPrefix(string(text), "a.go:7: not reached\n") {
				t.Errorf("the file has %q: %v", text, err)
			}
		})
	}
}
