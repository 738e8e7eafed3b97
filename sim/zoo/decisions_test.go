package zoo_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/checker/replication"
	"github.com/pawlbroker/pawl/sim/zoo"
)

// Each row of the table of a broker's decisions has a mutant that has been killed, and that only the row's check can kill.
func TestEachDecisionOfABrokerHasAMutant(t *testing.T) {
	baselines, err := zoo.LoadBaselines(".")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../CHECKS.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## A broker's decisions\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var listed []string
	for line := range strings.Lines(section) {
		if !strings.HasPrefix(line, "| ") || strings.HasPrefix(line, "| Decision |") {
			continue
		}
		check, link := strings.TrimSpace(strings.Split(line, "|")[2]), mutantPattern.FindStringSubmatch(line)
		listed = append(listed, check)
		if link == nil {
			t.Errorf("%q has no mutant", check)
			continue
		}
		mutant, err := zoo.Parse(link[2], readLinked(t, "../../sim/"+link[2]))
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
			t.Errorf("the table lacks %q", check)
		}
	}
}
