package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim/cli/internal/mutate"
	"github.com/pawlbroker/pawl/sim/mutants/mutantswitch"
)

func TestInterruptedRunResumesFromItsCache(t *testing.T) {
	dir := t.TempDir()
	binary := filepath.Join(dir, "binary")
	if err := os.WriteFile(binary, []byte("code"), 0o644); err != nil {
		t.Fatal(err)
	}
	begin := func() *mutationRun {
		h := &mutationRun{mutateFlags: mutateFlags{dir: dir}, mutants: make([]mutantState, 2)}
		if err := h.openCache(binary); err != nil {
			t.Fatal(err)
		}
		return h
	}
	h := begin()
	if _, err := h.cache.WriteString(`{"seed":4} {"mutant":2,"seed":4,"check":"linearizable"} {"mutant":1,"se`); err != nil {
		t.Fatal(err)
	}
	h.close()
	for range 2 { // the second time nothing is cut short
		h = begin()
		if len(h.baseline) != 1 || h.mutants[0].outcome != notTried || h.mutants[1].outcome != killedBySeed {
			t.Fatalf("it has %+v, and %+v", h.baseline, h.mutants)
		}
		h.close()
	}
}

func TestStrongestResultDecidesAMutant(t *testing.T) {
	r := mutationRun{mutants: make([]mutantState, 1)}
	for _, step := range []struct {
		result probe
		want   mutantOutcome
	}{
		{probe{}, survived},
		{probe{Check: overLimitCheck}, unfinished},
		{probe{}, unfinished},
		{probe{Assertion: "replica: high watermark above the synced offset"}, killedByAssertion},
		{probe{Check: "no panic"}, killedByAssertion},
		{probe{Check: "linearizable", PowerCut: "power-cut/three/late,late,late"}, killedByPowerCut},
		{probe{Check: "linearizable"}, killedBySeed},
	} {
		step.result.Mutant = 1
		r.record(&step.result)
		if got := r.mutants[0].outcome; got != step.want {
			t.Fatalf("after %+v: got outcome %d, want %d", step.result, got, step.want)
		}
	}
}

func TestUndecidedMutantsAreNeitherKilledNorAlive(t *testing.T) {
	var mutants []*mutantState
	for _, outcome := range []mutantOutcome{invalid, unfinished, notTried, unreached, survived, killedByTest} {
		mutants = append(mutants, &mutantState{Mutant: mutate.Mutant{File: "broker/a.go"}, outcome: outcome})
	}
	var out strings.Builder
	total := printMutants(&out, mutants)
	if score, _ := total.score(); score != 33 {
		t.Errorf("the score is %d, want 33", score)
	}
	for _, want := range []string{"; does not compile\n", "; a run did not finish\n", "; not reached\n", "; survived ("} {
		if strings.Count(out.String(), want) != 1 {
			t.Errorf("want %q once in:\n%s", want, out.String())
		}
	}
	undecided := printMutants(io.Discard, mutants[:3])
	if score, ok := undecided.score(); ok {
		t.Errorf("undecided mutants have the score %d", score)
	}
}

func TestMutateRejectsWrongFlags(t *testing.T) {
	for _, flags := range []string{"--seeds 0", "--power-cuts 0", "--tests 0", "--baseline-seeds 0", "--jobs 0", "--packages sim", "--since no-such-commit"} {
		cmd := mutateCommand()
		cmd.SetArgs(strings.Fields("--root ../.. " + flags))
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		if err := cmd.Execute(); !errors.Is(err, errUsage) {
			t.Errorf("%s: got %v", flags, err)
		}
	}
}

func TestPackageTestsDecideTheSurvivorsOfSimulations(t *testing.T) {
	const pkg = "sim/cli/internal/mutate/testdata/tested"
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	source, err := mutate.Load(root, dir, []string{pkg}, func(string) bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	if err := source.Build(pkg, filepath.Join(dir, "tested.exe")); err != nil {
		t.Fatal(err)
	}
	tests, err := loadPackageTests(source, root, pkg, dir)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(tests.failing, []string{"TestThatAlwaysFails"}) {
		t.Errorf("failing without a mutant: %v", tests.failing)
	}
	// The tests count for a package that encloses the mutant's too.
	r := mutationRun{tests: map[string]func() (*packageTests, error){"sim/cli/internal/mutate": func() (*packageTests, error) { return tests, nil }}}
	r.maxTests = 1
	want := map[string]mutantOutcome{"checked": killedByTest, "unchecked": survived, "unused": unreached}
	for i, mutant := range source.Mutants {
		if mutant.Func == "wait" {
			// The mutant blocks forever, so any limit gives the same result.
			got, err := tests.run("TestWait", 100*time.Millisecond, fmt.Sprintf("%s=%d", mutantswitch.MutantVariable, i+1))
			if err != nil || got != unfinished {
				t.Errorf("%s: got outcome %d and error %v", mutant.Key(), got, err)
			}
			continue
		}
		m := &mutantState{Mutant: mutant, number: i + 1}
		if err := r.tryMutant(nil, m); err != nil {
			t.Fatal(err)
		}
		if m.outcome != want[m.Func] {
			t.Errorf("%s: got outcome %d, want %d", m.Key(), m.outcome, want[m.Func])
		}
	}
	if len(source.Mutants) != len(want)+1 {
		t.Errorf("want one mutant in each function, got %+v", source.Mutants)
	}
}
