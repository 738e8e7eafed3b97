//go:build interop

package interop

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestPipelineTutorial runs every command of the tutorial in one shell, unchanged. They kill each broker and the
// worker while the table changes, and replay.py fails unless the Iceberg table's changes give the database's rows.
func TestPipelineTutorial(t *testing.T) {
	need(t, "pgbench", "apt-get install postgresql")
	need(t, "mvn", "the connectors are fetched with Maven")
	var script string
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(readFile(t, "../../../../docs/start/pipeline.md"), -1) {
		script += block[1]
	}
	// The ports are fixed, and the commands must not reach the servers of a reader who is following the page.
	for _, addr := range []string{"127.0.0.1:15801", "127.0.0.1:15832", "127.0.0.1:15883"} {
		l, err := net.Listen("tcp", addr)
		check(t, err)
		l.Close()
	}

	// Unlike t.TempDir, this directory is open to the user that runs PostgreSQL for root.
	root, err := os.MkdirTemp("", "pipeline")
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(root) })
	check(t, os.Chmod(root, 0o755))
	example := filepath.Join(root, "workloads/examples/pipeline")
	check(t, os.MkdirAll(example, 0o755))
	for _, name := range append(glob(t, "../../../examples", "pipeline/[a-z]*.*"), "../../../examples/pom.xml") {
		check(t, os.WriteFile(filepath.Join(root, "workloads", strings.TrimPrefix(name, "../../../")), []byte(readFile(t, name)), 0o644))
	}

	cmd := exec.Command("setsid", "bash", "-exc", script) // the servers join the shell's process group
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"), "TMPDIR="+root, "JDK_JAVA_OPTIONS="+strings.Join(quickJVM, " "))
	shell := startProcess(t, cmd)
	killAll := func() { syscall.Kill(-shell.PID(), syscall.SIGKILL) }
	defer time.AfterFunc(30*time.Minute, killAll).Stop()
	if err := shell.Wait(); err != nil {
		killAll()
		for _, log := range glob(t, root, "*/*.log") {
			t.Logf("end of %s:\n%s", filepath.Base(log), tail(readFile(t, log)))
		}
		t.Fatal(err)
	}

	// Each replay must have had new changes: the first rows, the new column, and those during four kills.
	replays := shell.logged("changes give the database's")
	t.Logf("replay.py:\n%s", replays)
	previous := 0
	for line := range strings.Lines(replays) {
		var changes int
		if _, err := fmt.Sscan(line, &changes); err != nil || changes <= previous {
			t.Errorf("no new changes in %q", line)
		}
		previous = changes
	}
	if n := strings.Count(replays, "\n"); n != 6 {
		t.Errorf("%d replays, want 6", n)
	}
	command{dir: example, args: []string{"target/venv/bin/mypy", "--strict", "replay.py"}}.output(t)
}
