package mutate_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/cli/internal/mutate"
)

const sample = "sim/cli/internal/mutate/testdata/sample"

// build puts all mutants into a main package, and returns them and the program.
func build(t *testing.T, pkg string) ([]mutate.Mutant, string) {
	root, err := filepath.Abs("../../../..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	source, err := mutate.Load(root, dir, []string{pkg}, func(string) bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	binary := filepath.Join(dir, "sample.exe")
	if err := source.Build(pkg, binary); err != nil {
		t.Fatal(err)
	}
	return source.Mutants, binary
}

func run(t *testing.T, binary string, number int) string {
	out, err := exec.Command(binary, strconv.Itoa(number)).Output()
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func TestEveryMutantMakesADifferenceAndNoneIsOnByItself(t *testing.T) {
	mutants, binary := build(t, sample)
	sound, err := exec.Command("go", "run", "./testdata/sample", "0").Output()
	if err != nil {
		t.Fatal(err)
	}
	if got := run(t, binary, 0); got != string(sound) {
		t.Fatalf("without a mutant: %s, want %s", got, sound)
	}
	var words strings.Builder
	for i, m := range mutants {
		if m.Func == "main" {
			continue
		}
		if run(t, binary, i+1) == string(sound) {
			t.Errorf("%s:%d: nobody can tell: %s", m.File, m.Lines.From, m.Key())
		}
		words.WriteString(strings.TrimPrefix(m.Key(), sample+"/main.go ") + "\n")
	}
	want, err := os.ReadFile("testdata/sample/mutants.txt")
	if err != nil {
		t.Fatal(err)
	}
	if words.String() != string(want) {
		t.Errorf("mutants.txt has others than:\n%s", words.String())
	}
}

func TestMutantsThatDoNotCompileAreLeftOut(t *testing.T) {
	mutants, _ := build(t, "sim/cli/internal/mutate/testdata/invalid")
	var invalid []string
	for _, m := range mutants {
		if m.Invalid {
			invalid = append(invalid, m.Change)
		}
	}
	if want := []string{"`a + mutantswitch` is one more", "without `return n`"}; !slices.Equal(invalid, want) {
		t.Errorf("invalid: %q, want %q", invalid, want)
	}
	if len(mutants) == len(invalid) {
		t.Error("no mutant is valid")
	}
}

func TestPackagesAreTheSimulatedProduct(t *testing.T) {
	pkgs, err := mutate.Packages("../../../..")
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{
		"broker": true, "broker/partition/tier": true, "broker/partition/share": true, "storage/internal/journal": true, "storage/journaldir": true,
		"broker/server/host": false, "internal/assert": false, "sim": false, "linearizability": false,
	} {
		if got := slices.Contains(pkgs, name); got != want {
			t.Errorf("%s: got %t, want %t", name, got, want)
		}
	}
}
