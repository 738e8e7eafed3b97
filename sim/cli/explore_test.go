package cli

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/explore"
	"github.com/pawlbroker/pawl/sim/mutants"
)

func TestExploreStatus(t *testing.T) {
	for _, c := range []struct {
		args   string
		status int
		want   string
	}{
		{"--records 1", 0, "ok: no violation in"},
		{"--faults 3 --memory-mib 1", 1, "INCOMPLETE: reached the memory limit of 1 MiB"},
		{"--faults 3 --cpu-limit 1ns", 1, "INCOMPLETE: reached the CPU limit"},
		{"--replicas 9", 2, "9 replicas, want 2 to 5"},
		{"--fault-kinds flood", 2, `unknown fault "flood"`},
		{"--set colour=red", 2, "colour"},
	} {
		var out strings.Builder
		if status := Main(strings.Fields("explore "+c.args), &out, &out); status != c.status || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: status %d, want %d and %q in:\n%s", c.args, status, c.status, c.want, &out)
		}
	}
}

func TestExploreFindsTheLossInAnUncleanElection(t *testing.T) {
	var out strings.Builder
	status := Main(strings.Fields("explore --json --records 1 --faults 2 --checks promises --set unclean.leader.election.enable=true"), &out, &out)
	var report exploreReport
	if err := json.Unmarshal([]byte(out.String()), &report); err != nil || status != 1 || report.Verdict != explore.Violated || len(report.Counterexample) < 2 {
		t.Fatalf("status %d, %v: %s", status, err, &out)
	}
}

func TestExploreListNamesMutants(t *testing.T) {
	reasons, err := loadExploreList("../..")
	list, loadErr := mutants.Load("../mutants")
	if err != nil || loadErr != nil {
		t.Fatal(err, loadErr)
	}
	for id := range reasons {
		if !slices.ContainsFunc(list, func(m mutants.Mutant) bool { return m.ID == id }) {
			t.Errorf("explore.txt lists %s, which is not in the zoo", id)
		}
	}
}
