package main

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestManualOrdersFaults runs the page's commands, and then kills the process that holds the cluster's standard input.
func TestManualOrdersFaults(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	page, err := os.ReadFile("../../docs/applications/ordered-faults.md")
	must(err)
	dir := t.TempDir()
	owner, dev := exec.CommandContext(ctx, "sleep", "1000"), program(ctx, t, "dev", "--control", "--watch-stdin")
	dev.Env, dev.Stderr = append(dev.Env, "TMPDIR="+dir), t.Output()
	dev.Stdin, err = owner.StdoutPipe()
	must(err)
	stdout, err := dev.StdoutPipe()
	must(err)
	for _, cmd := range []*exec.Cmd{owner, dev} {
		must(cmd.Start())
		killAtCleanup(t, cmd)
	}
	var script string
	for lines := bufio.NewScanner(stdout); !strings.Contains(script, "TOKEN") && lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "export ") {
			script += lines.Text() + "\n"
		}
	}
	if script == "" {
		t.Fatal("pawl dev has printed no addresses")
	}
	for _, rest := range strings.Split(string(page), "```sh\n")[1:] {
		if block, _, _ := strings.Cut(rest, "```"); strings.Contains(block, "pawl fault") || strings.HasPrefix(block, "curl") {
			script += block
		}
	}
	script += `pawl fault kill --node 4 || echo "status $?"; PAWL_CONTROL_TOKEN=x pawl fault heal || echo "status $?"; pawl fault pause --node 1 --json`
	must(os.Symlink(dev.Path, dir+"/pawl"))
	shell := exec.CommandContext(ctx, "sh", "-ec", script)
	shell.Env = append(dev.Env, "PATH="+dir+":"+os.Getenv("PATH"), "no_proxy=*")
	output, err := shell.CombinedOutput()
	for _, want := range []string{"1   2     false", "healthy: ", `"delay":"2s"`, "want 1 to 3; see pawl fault --help\nstatus 2", "Bearer TOKEN\nstatus 1", `"node":1,"hits":1`} {
		if err != nil || !strings.Contains(string(output), want) {
			t.Fatalf("%v, want %q in:\n%s", err, want, output)
		}
	}
	must(owner.Process.Kill())
	must(dev.Wait())
	if left, _ := filepath.Glob(dir + "/pawl-dev*"); len(left) > 0 {
		t.Errorf("%s is left", left)
	}
}
