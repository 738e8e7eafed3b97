package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// whole is a sweep in which everything has happened.
func whole(seeds int) (s sweepSummary, wanted map[swarm.Fault]bool) {
	wanted = map[swarm.Fault]bool{}
	s = newSweepSummary()
	s.Seeds, s.Sizes[swarm.Full] = seeds, seeds
	for kind := range swarm.Faults() {
		wanted[kind] = true
		s.Faults[sim.FaultCounter(kind)] = 1
		for _, mark := range sim.FaultCoveragePoints(kind) {
			s.Reached[mark] = 1
		}
	}
	for _, m := range sim.CoveragePoints() {
		if m.Beyond == "" {
			s.Reached[m.Name] = 1
		}
	}
	return s, wanted
}

func TestWhatNeverHappenedIsMissedOnceThereAreSeedsEnough(t *testing.T) {
	const mark, power, strike = "journal: torn tail truncated", "power cut", "fault: power at the controller"
	for _, c := range []struct {
		seeds         int
		faults, marks bool // missed
	}{{499, false, false}, {500, true, false}, {999, true, false}, {1000, true, true}} {
		s, wanted := whole(c.seeds)
		if got := s.coverageGaps(wanted); len(got) > 0 {
			t.Errorf("%d seeds: %q", c.seeds, got)
		}
		delete(s.Faults, power)
		delete(s.Reached, mark)
		delete(s.Reached, strike)
		got := strings.Join(s.coverageGaps(wanted), "\n")
		if strings.Contains(got, "fault power") != c.faults || strings.Contains(got, mark) != c.marks || strings.Contains(got, strike) != c.marks {
			t.Errorf("%d seeds: %q", c.seeds, got)
		}
		wanted[swarm.Power] = false
		if got := strings.Join(s.coverageGaps(wanted), "\n"); strings.Contains(got, "power") {
			t.Errorf("%d seeds, none with power cuts: %q", c.seeds, got)
		}
	}
}

func TestAMarkThatCannotBeReachedMustNotBe(t *testing.T) {
	s, wanted := whole(1)
	marks := sim.CoveragePoints()
	i := slices.IndexFunc(marks, func(m sim.CoveragePoint) bool { return m.Beyond != "" })
	s.Reached[marks[i].Name] = 1
	if got := s.coverageGaps(wanted); len(got) != 1 || !strings.Contains(got[0], marks[i].Name) {
		t.Errorf("%q", got)
	}
}

func TestEveryKindOfFaultHasANameInTheTally(t *testing.T) {
	for kind := range swarm.Faults() {
		if sim.FaultCounter(kind) == "" {
			t.Errorf("%s has none", kind)
		}
	}
}

func TestTheConfigurationsSayWhichFaultsWereWanted(t *testing.T) {
	cfg := swarm.Base()
	cfg.Faults[swarm.Cut] = 100
	wanted := map[swarm.Fault]bool{}
	if addEnabledFaults(wanted, &cfg); !wanted[swarm.Cut] || wanted[swarm.Kill] {
		t.Error(wanted)
	}
}

func TestShareOfWaivedRunsIsBounded(t *testing.T) {
	const limit = minSeedsForCoverage * maxWaivedPercent / 100
	for _, c := range []struct {
		seeds, waived int
		fails         bool
	}{{minSeedsForCoverage, limit, false}, {minSeedsForCoverage, limit + 1, true}, {minSeedsForCoverage - 1, minSeedsForCoverage - 1, false}} {
		s, wanted := whole(0)
		for i := range c.seeds {
			s.add(&runReport{Verdict: sim.OK, Waived: i < c.waived})
		}
		if got := s.coverageGaps(wanted); (len(got) > 0) != c.fails {
			t.Errorf("%d of %d runs waived: %q", c.waived, c.seeds, got)
		}
		var text strings.Builder
		s.print(&text)
		if line := fmt.Sprintf("liveness waived in %d of %d runs", c.waived, c.seeds); !strings.Contains(text.String(), line) {
			t.Errorf("the summary lacks %q", line)
		}
	}
}

func TestSummaryFitsAScreenAndEndsWithTheVerdict(t *testing.T) {
	s, _ := whole(0)
	name := sim.ExemptionNames()[0]
	s.add(&runReport{Verdict: sim.OK, Unchecked: []string{"a", "b"}, Exemptions: map[string]sim.ExemptionCount{name: {Granted: 3}}})
	s.add(&runReport{Seed: 7, Verdict: sim.Stuck, Exemptions: map[string]sim.ExemptionCount{name: {Granted: 1, Used: 4}}})
	var summary, details strings.Builder
	s.print(&summary)
	text := summary.String()
	if strings.Count(text, "\n") > 24 || !strings.Contains(text, "0 fully checked (0%), 0 excused, 1 waived, 0 ended early, 0 known issues, 1 failed") ||
		!strings.HasSuffix(text, "\nFAIL: 2 seeds, 1 failed; the first is seed 7\n") {
		t.Errorf("summary:\n%s", text)
	}
	if s.printDetails(&details); !strings.Contains(details.String(), "2        1  "+name) {
		t.Errorf("details:\n%s", &details)
	}
}
