package steps

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// runMake runs the project's Makefile with a go command that does nothing.
func runMake(args ...string) (string, error) {
	cmd := exec.Command("make", append([]string{"--no-print-directory", "--old-file=build"}, args...)...)
	cmd.Dir, cmd.Env = "../../../..", []string{"PATH=" + os.Getenv("PATH"), "GO=true"}
	output, err := cmd.CombinedOutput()
	return string(output), err
}

func mustMake(t *testing.T, args ...string) string {
	t.Helper()
	output, err := runMake(args...)
	if err != nil {
		t.Fatalf("make %v: %v\n%s", args, err, output)
	}
	return output
}

// script writes an executable shell script, and returns its path.
func script(t *testing.T, body string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+body+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

// notSteps has the targets and suites that no list of steps names, and the reason for each.
var notSteps = map[string]string{
	"test": "an entry point", "test-long": "an entry point", "nightly": "an entry point",
	"release-check": "an entry point", "release-check-idle": "an entry point",

	"vet":                         ".ci/run calls it",
	"check":                       "vet and check SUITE=staticcheck",
	"check SUITE=console":         "a part of monitoring",
	"check SUITE=vulnerabilities": "the CI workflow calls it",
	"test SUITE=fuzz":             "the nightly run takes it in parts",
	"zoo":                         "the nightly run takes it in parts",
	"outages":                     "a part of compare-clients",

	"test-changed": "a tool", "check-change": "a tool", "compare": "a tool", "test SUITE=coverage": "a tool", "kubernetes-shell": "a tool",
	"tighten-incidents": "a generator", "fixtures": "a generator", "test-helm SUITE=manifest": "a generator",
}

func TestEverySuiteIsRun(t *testing.T) {
	// The stand-in for .ci/steps prints each step as a target and its suite.
	steps := "STEPS=" + script(t, `printf '%s\n' "$@" | sed -E 's/^([^ ]+( SUITE=[^ ]+)?).*/\1/'`)
	run := mustMake(t, steps, "test-long", "release-check", "release-check-idle")
	run += strings.Join(regexp.MustCompile(`\w+ SUITE=\w+`).FindAllString(mustMake(t, "--dry-run", "test"), -1), "\n") + "\n"
	for night := range 30 {
		run += mustMake(t, steps, "nightly", fmt.Sprint("NIGHT=", night))
	}
	isStep := strings.Split(run, "\n")

	unseen := maps.Clone(notSteps)
	var section, target string
	for line := range strings.Lines(mustMake(t, "help-all")) {
		words, name := strings.Fields(line), ""
		switch {
		case len(words) == 0:
			continue
		case line[0] != ' ':
			section = line
			continue
		case words[0] == "make":
			target, name = words[1], words[1]
		default:
			name = target + " " + words[0]
		}
		delete(unseen, name)
		measures := target == "bench" || target == "results"
		if !strings.HasPrefix(section, "Build") && !measures && slices.Contains(isStep, name) == (notSteps[name] != "") {
			t.Errorf("make %s must be either a step of CI, the nightly run or the release check, or in notSteps", name)
		}
	}
	if len(unseen) > 0 {
		t.Errorf("make help-all lacks %v", unseen)
	}
}

func TestThirtyNightsRunEachFuzzTargetOnce(t *testing.T) {
	var nights []string
	for night := range 30 {
		nights = slices.AppendSeq(nights, strings.Lines(mustMake(t, "test", "SUITE=fuzz-nightly", fmt.Sprint("NIGHT=", 1000+night))))
	}
	all := slices.Sorted(strings.Lines(mustMake(t, "test", "SUITE=fuzz")))
	if slices.Sort(nights); !slices.Equal(nights, all) {
		t.Errorf("the nights ran\n%v\nwant\n%v", nights, all)
	}
}

func TestNightlyRunEndsAtItsLimit(t *testing.T) {
	output, err := runMake("nightly", "NIGHTLY_LIMIT=1s", "FOUND="+t.TempDir(), "MAKE="+script(t, "sleep 1000"))
	if !strings.Contains(output, "Error 124") || strings.Contains(output, "| passed") {
		t.Errorf("the error is %v, want the status of timeout and no passed step in:\n%s", err, output)
	}
}
