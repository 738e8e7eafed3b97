package chaoscmd

import (
	"bufio"
	"os"
	"strings"
	"testing"
)

// interruptAt runs a command line, and interrupts it once its progress has a text.
func interruptAt(t *testing.T, dir, line, text string, code int, patterns ...string) {
	t.Helper()
	cmd := shellCommand(t, dir, line)
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var output []byte
	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		output = append(append(output, lines.Bytes()...), '\n')
		if strings.Contains(lines.Text(), text) {
			cmd.Process.Signal(os.Interrupt)
		}
	}
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != code {
		t.Errorf("%v, want exit code %d:\n%s", err, code, output)
	}
	wantText(t, output, patterns...)
}

func TestInterrupts(t *testing.T) {
	concurrently(t, map[string]func(*testing.T, string){
		"a final loss is reported": func(t *testing.T, dir string) {
			interruptAt(t, dir, short+"--faults crash-after-commit --settle 1m --junit j.xml -- pawl program early", "waiting for pawl to process", 1,
				`violation: \d+ lost, interrupted with \d+ unknown`, "OffsetCommit input/")
			wantFile(t, dir+"/j.xml", `failures="1" errors="0"`)
		},
		"a live process may still write": func(t *testing.T, dir string) {
			interruptAt(t, dir, short+"--faults rejected-produce --settle 1m -- pawl program careless", "waiting for pawl to process", 2,
				`error: interrupted: no loss is final, and the fate of [1-9]\d* missing records? is unknown`)
		},
		"the dependency is restored": func(t *testing.T, dir string) {
			interruptAt(t, dir, short+"--faults dependency-outage --outage 1h --break true --restore 'sleep 0.2; echo done >restored' --recovery 0 -- pawl program stall",
				"the dependency is broken", 2, "error: interrupted")
			wantFile(t, dir+"/restored", "done")
		},
	})
}
