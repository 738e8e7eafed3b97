package maelstrom

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestRunScript(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("run.sh needs bash")
	}
	const (
		muted    = "WARN\t[n1 stdout] maelstrom.process: Error!\n"
		teardown = "INFO\t[jepsen node n0] maelstrom.db: Tearing down n0\n"
		launcher = `#!/bin/sh
[ "$2" != --help ] || exec echo "$HELP"
mkdir -p store/kafka/latest
[ -z "$LOG" ] || printf %s "$LOG" >store/kafka/latest/jepsen.log
exit "$STATUS"
`
	)
	dir := t.TempDir()
	path := filepath.Join(dir, "maelstrom")
	if err := os.WriteFile(path, []byte(launcher), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		env    string
		status int
		output string
	}{
		{"LOG=" + teardown + muted, 0, "Passed under Jepsen's Maelstrom"},
		{"LOG=" + muted + teardown, 1, "the log has errors"},
		{"LOG=Malformed RPC response", 1, "the log has errors"},
		{"LOG=", 1, "the log has errors"},
		{"STATUS=255", 255, "Running Jepsen's Maelstrom"},
		{"HELP=Options are `partition`", 0, "only partitions were tested"},
		{"HELP=Options are `partition`; `kill`; and `pause`", 0, "--nemesis pause,partition "},
		{"TIME=90s", 0, "--time-limit 90 "},
		{"TIME=2m", 2, "a number of seconds"},
		{"MAELSTROM=" + dir, 2, "not an executable file"},
	} {
		cmd := exec.Command("bash", "run.sh", program)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + dir, "MAELSTROM=" + path, "LOG=" + teardown, "STATUS=0", c.env}
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != c.status || !strings.Contains(string(out), c.output) {
			t.Errorf("%q: %v, want status %d and %q in:\n%s", c.env, err, c.status, c.output, out)
		}
	}
}
