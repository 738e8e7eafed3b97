// Package lab holds the patches of the exercises in docs/simulation/lab.md. Its test follows that page.
package lab

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/internal/testutil/longtest"
	"github.com/pawlbroker/pawl/sim/mutants"
)

const root = "../.."

// readPatch converts a patch to a mutant with an edit for each hunk.
func readPatch(t *testing.T, name string) mutants.Mutant {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	m := mutants.Mutant{ID: strings.TrimSuffix(name, ".patch")}
	var file string
	for line := range strings.Lines(string(text)) {
		switch {
		case strings.HasPrefix(line, "--- a/"), strings.HasPrefix(line, "+++ b/"):
			file = strings.TrimSpace(line[len("--- a/"):])
		case strings.HasPrefix(line, "@@"):
			m.Edits = append(m.Edits, mutants.Edit{File: file})
		default:
			edit := &m.Edits[len(m.Edits)-1]
			if line[0] != '+' {
				edit.Old += line[1:]
			}
			if line[0] != '-' {
				edit.New += line[1:]
			}
		}
	}
	return m
}

// build compiles all patches into one simulator, as the zoo does. dir gets a link to it for each patch, such as
// election.exe, and base.exe, which runs none.
func build(t *testing.T, dir string) {
	t.Helper()
	names, _ := filepath.Glob("*.patch")
	var list []mutants.Mutant
	for _, name := range names {
		run(t, exec.Command("git", "-C", root, "apply", "--check", "sim/lab/"+name))
		list = append(list, readPatch(t, name))
	}
	module, _ := filepath.Abs(root)
	overlay, ids, err := mutants.Combine(module, dir, list)
	if err != nil || len(ids) != len(names) {
		t.Fatalf("combined %v of %v: %v", ids, names, err)
	}
	base := filepath.Join(dir, "base.exe")
	run(t, exec.Command("go", "build", "-C", root, "-overlay", overlay, "-o", base, "./cmd/pawlsim"))
	for _, id := range ids {
		if err := os.Link(base, filepath.Join(dir, id+".exe")); err != nil {
			t.Fatal(err)
		}
	}
}

func run(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
}

var (
	// step matches a block of commands, and the block of expected output that follows it.
	step        = regexp.MustCompile("(?s)```sh\n(.*?)```\n\n```text\n(.*?)```")
	applyPatch  = regexp.MustCompile(`git apply sim/lab/(\w+)\.patch && make bin/pawlsim`)
	makeCompare = regexp.MustCompile(`make compare COMPARE="(.*)"`)
	reproduce   = regexp.MustCompile(`reproduce: \S+ (.*)`)
)

// TestLabExperiment runs the commands of each exercise. In the expected output, "…" stands for any text within a line.
func TestLabExperiment(t *testing.T) {
	longtest.Skip(t)
	page, err := os.ReadFile(root + "/docs/simulation/lab.md")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	build(t, dir)
	exercises := regexp.MustCompile(`\n## \d\. `).Split(string(page), -1)[1:]
	if patches, _ := filepath.Glob("*.patch"); len(exercises) != len(patches) {
		t.Fatalf("%d exercises for the patches %v", len(exercises), patches)
	}
	for _, text := range exercises {
		patch := applyPatch.FindStringSubmatch(text)[1]
		t.Run(patch, func(t *testing.T) {
			steps := step.FindAllStringSubmatch(text, -1)
			if len(steps) != strings.Count(text, "```sh") {
				t.Fatal("a block of commands has no expected output")
			}
			for _, s := range steps {
				script := applyPatch.ReplaceAllString(s[1], "")
				script = makeCompare.ReplaceAllString(script, "./base.exe compare --build HEAD=base.exe --build tree=bin/pawlsim $1")
				script = strings.ReplaceAll(script, "bin/pawlsim", "./"+patch+".exe")
				out := requireOutput(t, dir, script, s[2])
				if failed := reproduce.FindStringSubmatch(out); failed != nil {
					requireOutput(t, dir, "./base.exe "+failed[1], "seed …: ok")
				}
			}
		})
	}
}

// requireOutput runs a script, and requires that it prints the expected lines, in order. Runs of spaces count as one.
func requireOutput(t *testing.T, dir, script, expected string) string {
	t.Helper()
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir = dir
	out, _ := cmd.CombinedOutput() // the output says whether a run has failed
	t.Logf("%s\n%.5000s", script, out)
	rest := string(out)
	for line := range strings.Lines(expected) {
		pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.Join(strings.Fields(line), " ")), "…", ".*")
		found := regexp.MustCompile(strings.ReplaceAll(pattern, " ", " +")).FindStringIndex(rest)
		if found == nil {
			t.Fatalf("want the line: %s", line)
		}
		rest = rest[found[1]:]
	}
	return string(out)
}
