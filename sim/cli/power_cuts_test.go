package cli_test

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/internal/testutil/longtest"
	"github.com/pawlbroker/pawl/sim/internal/measure"
)

func TestPowerCutMistakesAreUsageErrors(t *testing.T) {
	requireOutput(t, 2, "no power cut matches", "incidents", "power-cut/three/late,late")
	requireOutput(t, 2, "do not apply to power cuts", "incidents", "power-cut", "--pairs")
	requireOutput(t, 2, "the name of one incident", "incidents", "power-cut/sample", "--print")
}

// Node 6 returns alone with an old copy. Node 4 is late, and node 5 returns only after the load.
func TestSituationsComeFromTheModel(t *testing.T) {
	longtest.Skip(t)
	file := writeScenario(t, `{zones: {a: [1, 4], b: [2, 5], c: [3, 6]}, voters: [1, 2, 3], controller-only: [1, 2, 3],
topics: {late: {replicas: [[4, 6]], min.insync.replicas: 1}, lost: {replicas: [[5, 6]], min.insync.replicas: 1}, few: {replicas: [[4, 5]], min.insync.replicas: 2}},
load: {duration: 90s, rate: 1, backoff: 1s},
events: [{at: 10s, action: power-off, nodes: [4], for: 65s}, {at: 10s, action: power-off, nodes: [5]},
{at: 10s, action: power-off, nodes: [6], for: 5s}, {at: 14s, action: restore-disk, nodes: [6], from: 2s, for: 1s}]}`)
	want := map[string]measure.Situation{"late-0": measure.OldCopyLed, "lost-0": measure.OldCopyLed, "few-0": measure.FewReplicas}
	for _, j := range decodeOutput[scenarioResult](t, "run", "--scenario", file).Scenario.Judgements {
		if !slices.Contains(j.Situations, want[j.Name()]) || j.Violation() != "" {
			t.Errorf("want the outcome of %q, got %+v", want[j.Name()], j)
		}
		if j.Topic == "few" && !slices.Equal(j.Awaits, []int{5}) {
			t.Errorf("%s awaits %v, want node 5", j.Name(), j.Awaits)
		}
		delete(want, j.Name())
	}
	if len(want) > 0 {
		t.Errorf("these partitions count as ordinary: %v", want)
	}
}

func TestPartitionsResumeUnaided(t *testing.T) {
	longtest.Skip(t)
	for _, name := range []string{"forked-tails", "full-leader", "stale-broker", "unlearned-election", "unsynced-topic"} {
		o := decodeOutput[scenarioResult](t, "run", "--scenario", "testdata/resume/"+name+".yaml").Scenario
		if len(o.Stalls) > 0 {
			t.Errorf("in %s, these stay stopped: %+v", name, o.Stalls)
		}
		for _, j := range o.Judgements {
			if text := j.Violation(); text != "" {
				t.Errorf("in %s, %s %s", name, j.Name(), text)
			}
		}
	}
}
