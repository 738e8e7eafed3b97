package change

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/mutants"
)

// simulator stands in for pawlsim. It prints its counters.
const simulator = `package main
import ("os"; "` + module + `core"; "` + switchPackage + `")
func main() {
	if core.F(1)+core.F(2) != 3 { panic("wrong result") }
	for _, n := range mutantswitch.Asked()[1:] { os.Stdout.Write([]byte{byte(n)}) }
}
`

const core = `package core

const limit = 5

func F(n int) int {
	if n > limit {
		n++
		n--
	}
	// here
	return n
}
`

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := output(name, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// enterRepository changes to a new repository with one commit.
func enterRepository(t *testing.T) {
	mutantswitch, err := os.ReadFile("../../../mutants/mutantswitch/mutantswitch.go")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	t.Setenv("GOWORK", "off")
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	write(t, "go.mod", "module "+strings.TrimSuffix(module, "/")+"\ngo 1.27\n")
	write(t, "sim/mutants/mutantswitch/mutantswitch.go", string(mutantswitch))
	write(t, "cmd/pawlsim/main.go", simulator)
	write(t, "cmd/pawl/main.go", `package main; import "`+module+`core"; func main() { core.F(1) }`)
	write(t, "core/a.go", core)
	run(t, "git", "init")
	run(t, "git", "add", ".")
	run(t, "git", "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "-m", "base")
}

// measure runs the working tree once.
func measure(t *testing.T) *Change {
	change, err := Load("HEAD")
	if err != nil {
		t.Fatal(err)
	}
	overlay, err := mutants.Mutant{Edits: change.Edits}.Overlay(".", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	counts := run(t, "go", "run", "-overlay", overlay, "./cmd/pawlsim")
	change.AddRun([]byte(counts))
	return change
}

func TestGapsOfAChange(t *testing.T) {
	const constructs = `type flag bool
	const both = true && false
loop:
	for i := 0; flag(i < 2) && flag(n > 0); i++ {
		switch {
		case n == 1, !(n < 9 || both):
			continue loop
		case n == 7:
		}
	}`
	for _, c := range []struct{ name, file, old, new, want string }{
		{"covered", "a", "return n", "return n + 0", ""},
		{"statement", "a", "n++", "n += 1", "core/a.go:7: not reached\n"},
		{"condition", "a", "n > limit", "n == 1 || n > limit", "core/a.go:6: never true: n > limit\n"},
		{"deletion", "a", "\t\tn--\n", "", "core/a.go:7: not reached\n"},
		{"commented out", "a", "n--", "// n--", "core/a.go:7: not reached\n"},
		{"constant", "a", "= 5", "= 6", "core/a.go:3: a declaration, whose uses are not counted\n"},
		{"untracked", "b", core, "package core\nfunc G(a bool) { if a { G(a) } }", "core/b.go:2: not reached\n"},
		{"constructs", "a", "// here", constructs, `core/a.go:13: never false: flag(n > 0)
core/a.go:15: never true: !(n < 9 || both)
core/a.go:17: never true: n == 7
core/a.go:15: never false: n < 9
core/a.go:15: never true: both
core/a.go:15: never false: both
core/a.go:17: not reached
`},
	} {
		t.Run(c.name, func(t *testing.T) {
			enterRepository(t)
			write(t, "core/"+c.file+".go", strings.Replace(core, c.old, c.new, 1))
			var got strings.Builder
			measure(t).WriteGaps(&got)
			if got.String() != c.want {
				t.Errorf("got\n%swant\n%s", &got, c.want)
			}
		})
	}
}

func TestDiffWithoutSimulatedCodeIsUntested(t *testing.T) {
	command := filepath.Join(t.TempDir(), "checkchange")
	run(t, "go", "build", "-o", command, "./checkchange")
	enterRepository(t)
	write(t, "README.md", "text")
	write(t, "cmd/pawl/main.go", "package main\nfunc main() { println() }\n")
	write(t, "core/a_test.go", "package core\n")
	write(t, "core/a.go", strings.Replace(core, "// here", "// there\n", 1))
	for base, want := range map[string]string{"HEAD": "untested", "missing": "not a commit", "--all": "not a commit"} {
		if _, err := output(command, base, t.TempDir()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", base, err, want)
		}
	}
}

func FuzzChangedLines(f *testing.F) {
	f.Add("@@ -1,2 +1 @@ func\n-a\n\\ No newline\n+\n@@ -7 +5,0 @@\n-b\n")
	f.Fuzz(func(t *testing.T, patch string) {
		if got := len(changedLines(patch)); got > strings.Count(patch, "\n") {
			t.Errorf("%d changed lines, more than the patch has", got)
		}
	})
}
