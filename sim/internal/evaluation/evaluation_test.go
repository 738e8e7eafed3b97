package evaluation

import (
	"reflect"
	"testing"

	"github.com/pawlbroker/pawl/broker/monitor/predict"
)

func TestTally(t *testing.T) {
	for name, c := range map[string]struct {
		node     int
		warnings []int
		want     Tally
	}{
		"silent":           {0, nil, Tally{Failures: 1}},
		"timely, twice":    {0, []int{120, 150}, Tally{Failures: 1, Leads: []int64{80}}},
		"too late":         {0, []int{171}, Tally{Failures: 1}},
		"before the onset": {0, []int{10, 11, 99}, Tally{Failures: 1, FalseAlarms: 2}},
		"wrong node":       {1, []int{120}, Tally{Failures: 1, FalseAlarms: 1}},
	} {
		trace, series := &Trace{failure: &failure{kind: predict.SlowDisk, affected: [numNodes]bool{true}, onset: 100}}, make([]int64, 201)
		for _, at := range c.warnings {
			series[at] = 1
		}
		trace.series[Fixed][predict.SlowDisk][c.node] = series
		var got Tally
		if got.add(trace, Fixed, predict.SlowDisk, predict.Threshold{Level: 1, Hold: 1}); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

// runPredicted checks that a scenario ends in its own failure, and that a node warned of it.
func runPredicted(t *testing.T, run func(*Scenario) (*Trace, error), s *Scenario) *Trace {
	t.Helper()
	trace, err := run(s)
	if err != nil {
		t.Fatal(err)
	}
	r := new(Tuner).NewReport()
	if r.Add(trace); r.Tallies[Shipped][s.faultKind].Predicted() != 1 {
		t.Errorf("%v was not predicted: %+v", s.faultKind, r.Tallies[Shipped])
	}
	return trace
}

func TestModelPredictsEveryKindDeterministically(t *testing.T) {
	for seed := range uint64(predict.Kinds) {
		a, b := runPredicted(t, RunModel, NewScenario(seed, 3, nil)), runPredicted(t, RunModel, NewScenario(seed, 3, nil))
		if !reflect.DeepEqual(a.series, b.series) {
			t.Errorf("two runs of seed %d differ", seed)
		}
	}
}

// The coordinator's commits must reach the leaders, whose retention then deletes the records.
func TestClusterPredictsRetentionLoss(t *testing.T) {
	s := NewScenario(uint64(predict.RetentionLoss), 1, []int64{1000})
	s.minutes, s.onset, s.retentionMinutes = s.minutes[s.onset:], 0, 120
	runPredicted(t, RunCluster, s)
}
