package incident

// This file compares sequences with another build. Any change of timing decides some of their races differently, so one
// sequence is worse only by a lasting harm. Seconds are compared in the totals.

import (
	"fmt"
	"strings"

	"github.com/pawlbroker/pawl/sim/internal/timeline"
)

// lastingHarms has a count for each of harmNames.
type lastingHarms [len(harmNames)]int

var harmNames = [...]string{"partitions that lose records with acks=all", "needs for an operator", "clients that stay stopped"}

func (r Result) lastingHarms() lastingHarms {
	losing := 0
	for _, p := range r.Outcome.Partitions {
		if p.Acks == -1 && p.Lost > 0 {
			losing++
		}
	}
	return lastingHarms{losing, min(int(r.Figures[repairs]), 1), len(r.Outcome.Stalls)}
}

// harmsBeside omits the stops by which r keeps acknowledged records, if the baseline has lost more records instead.
func (r Result) harmsBeside(baseline Result) lastingHarms {
	h := r.lastingHarms()
	for _, s := range r.Outcome.Stalls {
		if s.KeepsRecords() && r.Figures[lost] < baseline.Figures[lost] {
			h[len(h)-1]--
		}
	}
	return h
}

// beyond describes the harms of which h has more than the baseline.
func (h lastingHarms) beyond(baseline lastingHarms) (worse []string) {
	for i, name := range harmNames {
		if h[i] > baseline[i] {
			worse = append(worse, fmt.Sprintf("%s: %d, and %d with the baseline", name, h[i], baseline[i]))
		}
	}
	return worse
}

// pairSequence sets Regression if a lasting harm exceeds the baseline's worst of sampledSeeds, with confirmingSeeds in a row.
// A run without figures is no evidence for either build.
func pairSequence(first Result, run, runBaseline func(seed uint64) Result) Result {
	baseline := runBaseline(first.Seed)
	if baseline.Figures == nil {
		return first
	}
	first.Paired, first.baseline = true, baseline.Figures
	least, worst := first.harmsBeside(baseline), baseline.lastingHarms()
	for n := uint64(1); n < sampledSeeds && least.beyond(worst) != nil; n++ {
		if next := runBaseline(first.Seed + n); next.Figures != nil {
			for i, count := range next.lastingHarms() {
				worst[i] = max(worst[i], count)
			}
		}
	}
	for n := uint64(1); n < confirmingSeeds && least.beyond(worst) != nil; n++ {
		if next := run(first.Seed + n); next.Failed() {
			return next
		} else if next.Figures != nil {
			for i, count := range next.harmsBeside(baseline) {
				least[i] = min(least[i], count)
			}
		}
	}
	first.Regression = strings.Join(least.beyond(worst), "; ")
	return first
}

// The total of the outages may exceed the baseline's by a share, and by one recovery wait for each kind of client, so that one
// race cannot fail a few sequences.
const (
	totalTolerancePercent = 10
	totalToleranceSeconds = 4 * 45
)

// totals has the sums of this build's figures and of the baseline's, over the paired sequences. The sum of an outage omits the
// sequences in which it has not ended with both.
type totals struct {
	own, baseline Figures
	sequences     int
}

func sumPairs(results []Result) (t totals) {
	for _, r := range results {
		if r.baseline == nil {
			continue
		}
		t.sequences++
		for i := range columns {
			if r.Figures[i] != endless && r.baseline[i] != endless {
				t.own[i] += r.Figures[i]
				t.baseline[i] += r.baseline[i]
			}
		}
	}
	return t
}

func (t totals) check() error {
	var own, baseline float64
	for i := range transact + 1 {
		own, baseline = own+t.own[i], baseline+t.baseline[i]
	}
	if own > baseline*(100+totalTolerancePercent)/100+totalToleranceSeconds {
		return fmt.Errorf("the outages last %.0f s in all, and %.0f s with the baseline", own, baseline)
	}
	return nil
}

func (t totals) table() timeline.Table {
	row := func(build string, f Figures) []string {
		cells := []string{build}
		for _, sum := range f {
			cells = append(cells, fmt.Sprintf("%.0f", sum))
		}
		return cells
	}
	return timeline.Table{
		Title:   fmt.Sprintf("Totals of the %d paired sequences; the first four are seconds of outage", t.sequences),
		Heading: append([]string{"build"}, headings()[1:]...),
		Rows:    [][]string{row("this", t.own), row("baseline", t.baseline)},
	}
}
