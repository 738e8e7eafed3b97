package cli

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/cli/internal/tally"
	"github.com/pawlbroker/pawl/sim/internal/checks"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// sweepSummary holds the totals of a sweep. Waived counts the runs that
// skipped liveness checks because faults may have destroyed too much.
type sweepSummary struct {
	Seeds         int              `json:"seeds"`
	Failed        int              `json:"red"`
	SimulatedMS   int64            `json:"simulated_ms"`
	WallMS        int64            `json:"wall_ms"`
	CPUMS         int64            `json:"cpu_ms"`
	Events        int64            `json:"events"`
	Ops           operationCounts  `json:"ops"`
	Faults        map[string]int64 `json:"faults"`
	Reached       map[string]int64 `json:"reached"`
	FailedSeeds   []uint64         `json:"red_seeds"`
	Waived        int              `json:"liveness_waived"`         // runs
	WaivedPercent int              `json:"liveness_waived_percent"` // of Seeds, rounded up
	faultGaps
	Missing []string     `json:"missing,omitempty"` // what --require-marks and --min-checked have not seen
	Runs    tally.Counts `json:"runs"`

	ChecksOff         plan.Checks        `json:"checks_off,omitzero"`
	Sizes             map[swarm.Size]int `json:"sizes"`              // runs by size
	PartlyChecked     int                `json:"partly_checked"`     // runs
	Unchecked         map[string]int64   `json:"unchecked"`          // runs by reason
	ExemptionsGranted map[string]int64   `json:"exemptions_granted"` // runs by exemption
	ExemptionsUsed    map[string]int64   `json:"exemptions_used"`    // runs that would have failed without it

	PairsCovered int      `json:"pairs_covered"`
	PairsLegal   int      `json:"pairs_legal"`
	PairsMissing []string `json:"pairs_missing,omitempty"` // only with --details
}

func newSweepSummary() sweepSummary {
	return sweepSummary{
		Faults: map[string]int64{}, Reached: map[string]int64{}, Sizes: map[swarm.Size]int{},
		Unchecked: map[string]int64{}, ExemptionsGranted: map[string]int64{}, ExemptionsUsed: map[string]int64{},
	}
}

func (s *sweepSummary) add(r *runReport) {
	s.Seeds++
	s.Runs.Add(r.class())
	if r.failed() {
		s.Failed++
		s.FailedSeeds = append(s.FailedSeeds, r.Seed)
	}
	if r.Waived {
		s.Waived++
	}
	s.WaivedPercent = (100*s.Waived + s.Seeds - 1) / s.Seeds
	s.faultGaps.add(r)
	s.Sizes[r.Size]++
	if len(r.Unchecked) > 0 {
		s.PartlyChecked++
	}
	for _, reason := range r.Unchecked {
		s.Unchecked[reason]++
	}
	for name, count := range r.Exemptions { //pawl:unordered sums
		s.ExemptionsGranted[name]++
		if count.Used > 0 {
			s.ExemptionsUsed[name]++
		}
	}
	s.SimulatedMS += r.SimulatedMS
	s.CPUMS += r.CPUMS
	s.Events += r.Events
	s.Ops.OK += r.Ops.OK
	s.Ops.Failed += r.Ops.Failed
	s.Ops.Unknown += r.Ops.Unknown
	for name, n := range r.Faults { //pawl:unordered sums
		s.Faults[name] += n
	}
	for name, n := range r.Reached { //pawl:unordered sums
		s.Reached[name] += n
	}
}

func (r *runReport) class() tally.Class {
	isUsed := func(c sim.ExemptionCount) bool { return c.Used > 0 }
	switch {
	case r.Violation != nil && r.Violation.Check == endlessCheck:
		return tally.Unknown
	case r.KnownIssue != "":
		return tally.KnownIssue
	case r.failed():
		return tally.Failed
	case slices.Contains(r.Unchecked, checks.EndedEarly):
		return tally.EndedEarly
	case r.Waived || len(r.Unchecked) > 0 || !r.ChecksOff.IsZero():
		return tally.Waived
	case slices.ContainsFunc(slices.Collect(maps.Values(r.Exemptions)), isUsed):
		return tally.Excused
	}
	return tally.Checked
}

// A short sweep may miss a fault or a coverage point by chance. So --require-marks demands that every enabled
// fault took effect only in a sweep of at least minSeedsForFaults seeds, and that every coverage point was
// reached only in one of at least minSeedsForCoverage.
const (
	minSeedsForFaults   = 5000
	minSeedsForCoverage = 10_000
)

// maxWaivedPercent is the highest percentage of runs that may skip (waive) their liveness checks, in a sweep
// of at least minSeedsForCoverage seeds.
const maxWaivedPercent = 20

// addEnabledFaults adds the faults that a run's configuration enables to the set.
func addEnabledFaults(enabled map[swarm.Fault]bool, cfg *swarm.Config) {
	for kind := range swarm.Faults() {
		enabled[kind] = enabled[kind] || cfg.IntervalMillis(kind) > 0
	}
}

// coverageGaps returns the failures of --require-marks: enabled faults that never took effect,
// coverage points that contradict sim/coverage_points.txt, and too many runs without liveness checks.
func (s *sweepSummary) coverageGaps(enabled map[swarm.Fault]bool) []string {
	var out []string
	seeds := s.Seeds + 9*s.Sizes[swarm.Full] // a full-size run counts as ten
	for kind := range swarm.Faults() {
		if seeds >= minSeedsForFaults && enabled[kind] && s.Faults[sim.FaultCounter(kind)] == 0 {
			out = append(out, fmt.Sprintf("fault %s never took effect: no %q", kind, sim.FaultCounter(kind)))
		}
		for _, point := range sim.FaultCoveragePoints(kind) {
			if seeds >= minSeedsForCoverage && enabled[kind] && s.Reached[point] == 0 {
				out = append(out, "never injected: "+point)
			}
		}
	}
	// In sim/coverage_points.txt, Beyond is the reason why a point is unreachable, and Rare the reason why a
	// long sweep may miss it. A point with neither must be reached.
	for _, m := range sim.CoveragePoints() {
		n := s.Reached[m.Name]
		switch {
		case m.Beyond != "" && n > 0:
			out = append(out, fmt.Sprintf("coverage point %q was reached, but sim/coverage_points.txt lists it as unreachable", m.Name))
		case m.Beyond == "" && m.Rare == "" && n == 0 && seeds >= minSeedsForCoverage:
			out = append(out, fmt.Sprintf("coverage point %q was never reached", m.Name))
		}
	}
	if seeds >= minSeedsForCoverage && s.WaivedPercent > maxWaivedPercent {
		out = append(out, fmt.Sprintf("liveness checks in %d%% of runs; at most %d%% may waive them", s.WaivedPercent, maxWaivedPercent))
	}
	return out
}

// print prints the totals, and then the verdict.
func (s *sweepSummary) print(w io.Writer) {
	fmt.Fprintf(w, "runs        %d small, %d long, %d full\n", s.Sizes[swarm.Small], s.Sizes[swarm.Long], s.Sizes[swarm.Full])
	fmt.Fprintf(w, "time        %.1f s, %.0f seeds per CPU minute; %.0f s simulated, %d events\n",
		float64(s.WallMS)/1000, 60_000*float64(s.Seeds)/float64(max(s.CPUMS, 1)), float64(s.SimulatedMS)/1000, s.Events)
	fmt.Fprintf(w, "operations  %d ok, %d failed, %d unknown\n", s.Ops.OK, s.Ops.Failed, s.Ops.Unknown)
	fmt.Fprintf(w, "coverage    %d points reached, %d of %d exemptions used; --details lists them\n",
		len(s.Reached), len(s.ExemptionsUsed), len(sim.ExemptionNames()))
	fmt.Fprintf(w, "pairs       %d of %d legal pairs of settings, workloads and faults; --details lists the rest\n",
		s.PairsCovered, s.PairsLegal)
	fmt.Fprintf(w, "checks      %v; liveness waived in %d of %d runs\n", s.Runs, s.Waived, s.Seeds)
	for _, line := range s.faultGaps.describe(s.Seeds) {
		fmt.Fprintln(w, line)
	}
	for _, what := range s.Missing {
		fmt.Fprintln(w, "missing:", what)
	}
	switch {
	case s.Failed > 0:
		fmt.Fprintf(w, "FAIL: %d seeds, %d failed; the first is seed %d\n", s.Seeds, s.Failed, s.FailedSeeds[0])
	case len(s.Missing) > 0:
		fmt.Fprintf(w, "FAIL: %d seeds, 0 failed, but coverage is missing\n", s.Seeds)
	default:
		fmt.Fprintf(w, "ok: %d seeds, 0 failed\n", s.Seeds)
	}
}

func (s *sweepSummary) printDetails(w io.Writer) {
	fmt.Fprintln(w, "legal pairs that no run had:")
	for _, pair := range s.PairsMissing {
		fmt.Fprintln(w, " ", pair)
	}
	printCounts(w, "fault effects and events", s.Faults)
	printCounts(w, "coverage points", s.Reached)
	printCounts(w, "runs not fully checked", s.Unchecked)
	fmt.Fprintln(w, "exemptions, by runs that were granted and that used them:")
	for _, name := range sim.ExemptionNames() {
		fmt.Fprintf(w, "  %8d %8d  %s\n", s.ExemptionsGranted[name], s.ExemptionsUsed[name], name)
	}
}

func printCounts(w io.Writer, title string, counts map[string]int64) {
	fmt.Fprintf(w, "%s:\n", title)
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(w, "  %8d  %s\n", counts[name], name)
	}
}
