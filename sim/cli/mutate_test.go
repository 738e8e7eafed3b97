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
	begin := func() *hunt {
		h := &hunt{mutateFlags: mutateFlags{dir: dir}, fates: make([]fate, 2)}
		if err := h.open(binary); err != nil {
			t.Fatal(err)
		}
		return h
	}
	h := begin()
	if _, err := h.file.WriteString(`{"seed":4} {"mutant":2,"seed":4,"check":"linearizable"} {"mutant":1,"se`); err != nil {
		t.Fatal(err)
	}
	h.close()
	for range 2 { // the second time nothing is cut short
		h = begin()
		if len(h.sound) != 1 || len(h.fates[0].seeds) != 0 || h.fates[1].outside != "linearizable" {
			t.Fatalf("it has %+v, and %+v", h.sound, h.fates)
		}
		h.close()
	}
}

func TestAMutantThatOnlyAnAssertionSeesIsNotSeenFromOutside(t *testing.T) {
	h := hunt{fates: []fate{{Mutant: mutate.Mutant{File: "broker/replica/isr.go"}}}}
	h.note(&probe{Mutant: 1, Seed: 1, Assertion: "replica: high watermark above the synced offset"})
	h.note(&probe{Mutant: 1, Seed: 2, Check: "no panic"})
	var sum tally
	if sum.count(&h.fates[0], true); sum != (tally{all: 1, reached: 1, tried: 1, inside: 1}) {
		t.Errorf("from inside: %+v", sum)
	}
	h.note(&probe{Mutant: 1, Seed: 3, Check: "linearizable"})
	sum = tally{}
	if sum.count(&h.fates[0], true); sum != (tally{all: 1, reached: 1, tried: 1, outside: 1}) {
		t.Errorf("from outside: %+v", sum)
	}
}
