//go:build interop && linux

// Package kafkatests tests the runner of Apache Kafka's tests. It needs make bin/kafka-tests/classes.
package kafkatests

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const (
	passingTest = "kafka.server.DescribeClusterRequestTest#testDescribeClusterRequestExcludingClusterAuthorizedOperations"
	listsTest   = "missing: an example\n  " + passingTest
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run runs passingTest with the given list of expected failures, and checks the exit status and part of the output.
// It returns the list as the run has left it.
func run(t *testing.T, list string, wantStatus int, wantText string, properties ...string) string {
	t.Helper()
	source := t.TempDir()
	sandbox, err := filepath.Abs("sandbox")
	must(t, err)
	must(t, os.Symlink(sandbox, filepath.Join(source, "sandbox")))
	must(t, os.WriteFile(filepath.Join(source, "expected-failures.txt"), []byte(list), 0o600))
	cmd := exec.Command("java", "-cp", "bin/kafka-tests/classes", "-Dbuild=bin/kafka-tests", "-Dsource="+source)
	cmd.Args = append(cmd.Args, properties...)
	cmd.Args = append(cmd.Args, "runner.Main", passingTest)
	cmd.Dir = "../../../.."
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != wantStatus || !strings.Contains(string(out), wantText) {
		t.Fatalf("got %v, want status %d and %q:\n%s", err, wantStatus, wantText, out)
	}
	after, err := os.ReadFile(filepath.Join(source, "expected-failures.txt"))
	must(t, err)
	return string(after)
}

func TestResultsMustMatchTheList(t *testing.T) {
	t.Parallel()
	pawl, out := "-Dpawl="+testcluster.Build(t, "."), "-Dout="+t.TempDir()
	run(t, listsTest, 1, "PASSED, but listed as MISSING", pawl, out)
	run(t, "", 0, "Running 0 of 1", pawl, out, "-Dresume=1")
	run(t, "rule no-such-rule: an example", 2, "unknown rule", pawl, out)
	run(t, listsTest+"Renamed", 2, "unknown test", pawl, out)
	run(t, passingTest, 2, "no reason", pawl, out)
}

// recountOf saves a result of passingTest, and returns the properties that judge it without a run.
func recountOf(t *testing.T, outcome, detail string) []string {
	dir := t.TempDir()
	line := strings.Join([]string{passingTest, "1", outcome, "0", detail}, "\t")
	must(t, os.WriteFile(filepath.Join(dir, passingTest+".tsv"), []byte(line), 0o600))
	return []string{"-Dpawl=absent", "-Drecount=1", "-Dout=" + dir}
}

const unrecorded = "not with a recorded message"

func TestListedFailureNeedsItsMessage(t *testing.T) {
	t.Parallel()
	first := recountOf(t, "FAILED", "error 42 on port 10001")
	run(t, listsTest, 1, unrecorded, first...)
	list := run(t, listsTest+"\n    > outdated", 0, "missing feature | 1", append(first, "-Drecord=1")...)
	run(t, list, 0, "missing feature | 1", recountOf(t, "FAILED", "error 42 on port 10002")...)
	run(t, list, 1, unrecorded, recountOf(t, "FAILED", "error 43 on port 10001")...)
	run(t, list, 1, unrecorded, recountOf(t, "FAILED", "outdated")...)
	run(t, "", 1, "not listed", append(first, "-Drecord=1")...)
}

func TestEachRelaxationNeedsItsMessage(t *testing.T) {
	t.Parallel()
	const list = "relaxed: wording\n  " + passingTest + "\n    > no topic *"
	run(t, list, 0, "with a relaxation | 1", recountOf(t, "RELAXED", "no topic a | no topic b")...)
	run(t, list, 1, unrecorded, recountOf(t, "RELAXED", "no topic a | the disk is full")...)
}

func TestRecountNeedsEveryResult(t *testing.T) {
	t.Parallel()
	run(t, "", 2, "has no result of", "-Dpawl=absent", "-Drecount=1", "-Dout="+t.TempDir())
}

func TestListingDoesNotExcuseACrash(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	node := filepath.Join(dir, "node")
	must(t, os.WriteFile(node, []byte("#!/bin/sh\necho panic: a bug\nexit 2\n"), 0o700))
	run(t, listsTest, 1, "CRASHED, but listed", "-Dpawl="+node, "-Dout="+dir)
}

func TestHangingTestFailsAndLeavesNoProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	node, lock := filepath.Join(dir, "node"), filepath.Join(dir, "lock")
	// This node never becomes ready, and its detached child holds a lock.
	script := fmt.Sprintf("#!/bin/sh\nsetsid --fork flock %s sleep 1h\nsleep 1h\n", lock)
	must(t, os.WriteFile(node, []byte(script), 0o700))

	// On a slow machine, the worker may be stopped before it has started the node.
	for seconds := 10; seconds < 300; seconds *= 2 {
		hang := fmt.Sprint("-Dhang=", seconds)
		run(t, "", 1, "FAILED, but not listed\n    stopped after", "-Dpawl="+node, "-Dout="+dir, hang)
		if _, err := os.Stat(lock); err == nil {
			break
		}
	}
	file, err := os.Open(lock)
	must(t, err)
	defer file.Close()
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		t.Errorf("the node's child still holds its lock: %v", err)
	}
}
