package mutants_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/checker/replication"
	"github.com/pawlbroker/pawl/sim/mutants"
)

// Each rule for a broker's decisions names a mutant in CHECKS.md. Every mutant that a check names there has been killed,
// and only that check can kill it.
func TestEachDecisionOfABrokerHasAMutant(t *testing.T) {
	baselines, err := mutants.LoadBaselines(".")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../CHECKS.md")
	if err != nil {
		t.Fatal(err)
	}
	var listed []string
	for line := range strings.Lines(string(page)) {
		entry, isCheck := strings.CutPrefix(line, "- **")
		link := mutantPattern.FindStringSubmatch(line)
		if !isCheck || link == nil {
			continue
		}
		check, _, _ := strings.Cut(entry, "**")
		listed = append(listed, check)
		mutant, err := mutants.Parse(link[2], readLinked(t, "../../../sim/"+link[2]))
		switch {
		case err != nil:
			t.Error(err)
		case mutant.ID != link[1]:
			t.Errorf("%s leads to mutant %s", link[0], mutant.ID)
		case !slices.Equal(mutant.Checkers, []string{check}):
			t.Errorf("%s is killed by %q, want only %q", mutant.ID, mutant.Checkers, check)
		case baselines[mutant.ID] == 0:
			t.Errorf("%s has no baseline in pace.txt", mutant.ID)
		}
	}
	for _, check := range replication.DecisionChecks() {
		if !slices.Contains(listed, check) {
			t.Errorf("%q names no mutant in checks.txt", check)
		}
	}
}
