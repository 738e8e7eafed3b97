package comparison

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/internal/extspec"
)

func TestStudentTMatchesPublishedValues(t *testing.T) {
	for degrees, want := range map[float64]float64{1: 12.706, 9: 2.262, 11: 2.201, 30: 2.042, 120: 1.980} {
		if got := studentT(degrees); math.Abs(got-want) > want/1000 {
			t.Errorf("%g degrees of freedom: %f, want %f", degrees, got, want)
		}
	}
}

func TestDifferencesArePairedOverTheSeedsThatAllVariantsPassed(t *testing.T) {
	variant := func(lost ...int) *Variant {
		v := &Variant{Runs: map[uint64]*sim.Measurements{}}
		for seed, n := range lost {
			v.Runs[uint64(seed)] = &sim.Measurements{Offered: 1000, Lost: n}
		}
		return v
	}
	r := Result{Variants: []*Variant{variant(10, 20, 30, 999), variant(15, 25, 36), variant(30, 20, 10)}}
	r.Summarize()
	var got []string
	for _, v := range r.Variants {
		got = append(got, v.Estimates["lost"].String())
	}
	if want := []string{"20.0 ±24.8", "25.3 ±26.1*", "20.0 ±24.8"}; !slices.Equal(got, want) || r.Variants[0].Estimates["lost"].Low != 0 {
		t.Errorf("got %q, want %q", got, want)
	}
}

// twoSettings has two faults and three delays. Only the delay of 40 loses more, and the second fault always does.
func twoSettings() *Result {
	r := &Result{Keys: []string{"faults", "delay"}}
	for i, fault := range []string{"kill", "power"} {
		for j, delay := range []string{"10", "100", "40"} {
			run := &sim.Measurements{Offered: 1000, Lost: 10*i + j/2}
			r.Variants = append(r.Variants, &Variant{Values: []string{fault, delay}, Runs: map[uint64]*sim.Measurements{1: run, 2: run}})
		}
	}
	r.Summarize()
	return r
}

func TestTheLastSettingIsComparedWithinTheOthers(t *testing.T) {
	r := twoSettings()
	var got []string
	for _, v := range r.Variants {
		got = append(got, v.Estimates["lost"].String())
	}
	if want := []string{"0", "0", "1.0*", "10.0", "10.0", "11.0*"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if last := r.Variants[5].Estimates["lost"]; last.Difference.Mean != 11 || last.DifferenceWithin.Mean != 1 {
		t.Errorf("the differences are %v from the first row and %v within the fault, want 11 and 1", last.Difference, last.DifferenceWithin)
	}
}

func TestASettingOnTheAxis(t *testing.T) {
	for axis, want := range [][]float64{{25, 75}, {10, 40, 100}} {
		p := twoSettings().plot(Metric{Name: "lost"}, axis)
		var got []float64
		for _, point := range p.Series[0].Points {
			got = append(got, point.At)
		}
		if !slices.Equal(got, want) || len(p.Series) != 6/len(want) {
			t.Errorf("key %d: %d series with points at %v, want %v", axis, len(p.Series), got, want)
		}
	}
}

func TestTwoExtensionsWithOneMetricGetTwoColumns(t *testing.T) {
	run := &sim.Measurements{Reported: []extspec.Metric{{Extension: "a", Name: "n", Value: 1}, {Extension: "b", Name: "n", Value: 2}}}
	if got := Describe(run); !strings.HasSuffix(got, "a.n 1.0, b.n 2.0") {
		t.Errorf("got %q", got)
	}
}
