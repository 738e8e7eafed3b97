package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pawlbroker/pawl/sim/mutate"
)

func TestAHuntGoesOnWhereTheLastWasCutShort(t *testing.T) {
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
		if len(h.baseline) != 1 || len(h.mutants[0].triedSeeds) != 0 || h.mutants[1].byChecker != "linearizable" {
			t.Fatalf("it has %+v, and %+v", h.baseline, h.mutants)
		}
		h.close()
	}
}

func TestAMutantThatOnlyAnAssertionSeesIsNotSeenFromOutside(t *testing.T) {
	h := mutationRun{mutants: []mutantState{{Mutant: mutate.Mutant{File: "broker/replica/isr.go"}}}}
	h.record(&probe{Mutant: 1, Seed: 1, Assertion: "replica: high watermark above the synced offset"})
	h.record(&probe{Mutant: 1, Seed: 2, Check: "no panic"})
	var sum mutantCounts
	if sum.add(&h.mutants[0], true); sum != (mutantCounts{all: 1, reached: 1, tried: 1, byAssertion: 1}) {
		t.Errorf("from inside: %+v", sum)
	}
	h.record(&probe{Mutant: 1, Seed: 3, Check: "linearizable"})
	sum = mutantCounts{}
	if sum.add(&h.mutants[0], true); sum != (mutantCounts{all: 1, reached: 1, tried: 1, byChecker: 1}) {
		t.Errorf("from outside: %+v", sum)
	}
}
