//go:build outages && linux

package outages

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/pawlbroker/pawl/internal/sys/process"
)

var logsDir = flag.String("logs", "", "directory that keeps the logs of each row's nodes and clients")

const (
	// scratch holds all files of a sandbox. It is in memory, and invisible outside.
	scratch = "/run/outages"
	// sandboxVariable is set in the environment of a sandbox.
	sandboxVariable = "OUTAGES_SANDBOX"
	// resultPrefix marks the lines of a sandbox's output that belong in the table.
	resultPrefix = "result: "
	startedLine  = "started"
)

// initScript is process 1 of a sandbox. When it exits, the kernel kills the other processes and releases the
// namespaces, mounts and loop devices. Only a frozen file system would remain, so the script thaws those, however the
// test has ended. SIGTERM only interrupts the wait, since a dying parent may send it once for each of its threads. The
// lock waits for a freeze in progress. /etc/resolv.conf may be a link into /run.
const initScript = `
resolver=$(readlink -m /etc/resolv.conf)
mount -n -t proc proc /proc
mount -n -t tmpfs tmpfs /run
mkdir ` + scratch + `
case $resolver in /run/*) install -D /dev/null "$resolver"; esac
set +e
trap : TERM
"$@" &
wait $!
status=$?
exec 2>/dev/null
kill -KILL $!
for disk in ` + scratch + `/*/data ` + scratch + `/*/journal; do flock $disk fsfreeze --unfreeze $disk; done
exit $status`

func inSandbox() bool { return os.Getenv(sandboxVariable) != "" && os.Getppid() == 1 }

// table runs rows in parallel, and prints their results in order when the test ends.
type table struct {
	t       *testing.T
	results []*strings.Builder
	// starting has a slot for each row that has not yet called started.
	starting chan struct{}
}

func newTable(t *testing.T, columns ...string) *table {
	tb := &table{t: t, starting: make(chan struct{}, runtime.NumCPU())}
	if inSandbox() {
		return tb
	}
	requireSandbox(t)
	t.Cleanup(func() {
		fmt.Printf("\n| %s |\n|%s\n", strings.Join(columns, " | "), strings.Repeat("---|", len(columns)))
		for _, result := range tb.results {
			fmt.Print(result)
		}
		fmt.Println()
	})
	return tb
}

// exclusive makes the table run one sandbox at a time, provided that its rows do not call started.
func (tb *table) exclusive() { tb.starting = make(chan struct{}, 1) }

// row runs body as a subtest in a new sandbox.
func (tb *table) row(name string, body func(*testing.T)) {
	tb.addRow(name, body, func(t *testing.T, lines *strings.Builder) {
		result := tb.runRow(t)
		lines.WriteString(result.lines)
		must(t, result.err)
	})
}

// addRow adds a subtest that runs body in a sandbox, and supervise outside.
func (tb *table) addRow(name string, body func(*testing.T), supervise func(t *testing.T, lines *strings.Builder)) {
	lines := new(strings.Builder)
	tb.results = append(tb.results, lines)
	tb.t.Run(name, func(t *testing.T) {
		if inSandbox() {
			t.Cleanup(func() { keepLogs(t) })
			body(t)
			return
		}
		t.Parallel()
		supervise(t, lines)
	})
}

type rowResult struct {
	lines string // of the table
	costs costs
	err   error
}

// runRow runs the subtest t in a new sandbox, with additional flags. Any goroutine may call it.
func (tb *table) runRow(t *testing.T, flags ...string) (result rowResult) {
	tb.starting <- struct{}{}
	release := sync.OnceFunc(func() { <-tb.starting })
	defer release()
	output, err := runSandbox(sandboxCommand(t.Name(), flags), release)
	t.Logf("%s\n%s", strings.Join(flags, " "), output)
	for line := range strings.Lines(output) {
		if cells, ok := strings.CutPrefix(line, resultPrefix); ok {
			result.lines += cells
		} else if text, ok := strings.CutPrefix(line, costsPrefix); ok {
			err = errors.Join(err, json.Unmarshal([]byte(text), &result.costs))
		}
	}
	if err != nil || result.lines == "" {
		result.lines += fmt.Sprintf("| %s | FAILED |\n", filepath.Base(t.Name()))
		result.err = fmt.Errorf("the sandbox failed or gave no result: %v", err)
	}
	return result
}

// report adds a line to the table, from within a row.
func report(cells ...string) { fmt.Printf("%s| %s |\n", resultPrefix, strings.Join(cells, " | ")) }

// started lets the next row begin. The start of a cluster and its clients takes far more CPU than the rest of a row.
func started() { fmt.Println(startedLine) }

func runSandbox(cmd *exec.Cmd, onStarted func()) (output string, err error) {
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return "", err
	}
	for lines := bufio.NewReader(pipe); ; {
		line, err := lines.ReadString('\n')
		if line == startedLine+"\n" {
			onStarted()
			continue
		}
		output += line
		if err != nil {
			return output, cmd.Wait()
		}
	}
}

func sandboxCommand(test string, flags []string) *exec.Cmd {
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
	args := slices.Concat([]string{"-ec", initScript, "init"}, os.Args, flags,
		[]string{"-test.run=" + pattern, "-test.count=1", "-test.v=false"})
	cmd := exec.Command("sh", args...)
	cmd.Env = append(cmd.Environ(), sandboxVariable+"=1", "TMPDIR="+scratch,
		// Dozens of nearly idle JVMs share the machine.
		"_JAVA_OPTIONS=-Xms32m -Xmx512m -XX:TieredStopAtLevel=1 -XX:-UsePerfData -Djava.io.tmpdir="+scratch)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWPID | syscall.CLONE_NEWNET,
		Unshareflags: syscall.CLONE_NEWNS, // unlike Cloneflags, this also makes all mounts private
		Setsid:       true,                // a SIGKILL for the test's process group must spare initScript
		Pdeathsig:    syscall.SIGTERM,
	}
	return cmd
}

func keepLogs(t *testing.T) {
	if t.Failed() {
		t.Log(run(t, "sh", "-c", "tail -n 8 "+scratch+"/*/output"))
	}
	if *logsDir != "" {
		const script = `mkdir -p "$1"; for d in "$0"/*/output; do cp $d "$1/$(basename ${d%/*}).log"; done`
		run(t, "sh", "-ec", script, scratch, filepath.Join(*logsDir, t.Name()))
	}
}

// run returns the output of a command that must succeed.
func run(t *testing.T, args ...string) string {
	t.Helper()
	output, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, output)
	}
	return string(output)
}

// spawn starts a process that ends with the sandbox at the latest. The name is that of its log.
func spawn(t *testing.T, name string, cmd *exec.Cmd) *process.Process {
	t.Helper()
	must(t, os.MkdirAll(filepath.Join(scratch, name), 0o700))
	p, err := process.Start(cmd, filepath.Join(scratch, name, "output"))
	must(t, err)
	return p
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
