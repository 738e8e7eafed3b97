package comparison

import (
	"math"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/sim"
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
