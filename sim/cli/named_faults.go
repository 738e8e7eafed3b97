package cli

// This file reports the faults that --faults names and that a run did not have. There are two cases. A seed
// enables only a random subset of the named faults, and leaves out the others. And an enabled fault may have no
// effect, because it never fell due or found nothing to act on.

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

const forceAdvice = "--force-faults enables every named fault"

// missingFaults returns the named faults that a run did not enable, and the enabled ones that had no effect.
// It omits a fault that --set disables.
func missingFaults(r *sim.Result, o swarm.Options) (leftOut, withoutEffect []string) {
	for _, kind := range o.NamedFaults() {
		// r.Faults counts the effects of each kind. The run's scripted scenarios add to some of those counters
		// too, so the fault must also be among the injected ones, which the plan lists.
		injected := slices.ContainsFunc(r.Plan.Faults, func(f plan.Fault) bool { return f.Kind == kind })
		switch {
		case injected && r.Faults[sim.FaultCounter(kind)] > 0: // the run had it
		case injected || r.Plan.Config.IntervalMillis(kind) > 0: // an interval above 0 means enabled
			withoutEffect = append(withoutEffect, kind.String())
		case !strings.Contains(o.Set, "every_ms."+kind.String()+"="):
			leftOut = append(leftOut, kind.String())
		}
	}
	return leftOut, withoutEffect
}

func (r *runReport) printMissingFaults(w io.Writer) {
	if len(r.LeftOut) > 0 {
		fmt.Fprintf(w, "  this run leaves out: %s; %s\n", strings.Join(r.LeftOut, ", "), forceAdvice)
	}
	if len(r.WithoutEffect) > 0 {
		fmt.Fprintf(w, "  enabled, but never took effect: %s\n", strings.Join(r.WithoutEffect, ", "))
	}
}

// faultGaps counts, for each named fault, the runs that did not have it.
type faultGaps struct {
	LeftOut       map[string]int `json:"faults_left_out,omitempty"`
	WithoutEffect map[string]int `json:"faults_without_effect,omitempty"`
}

func (g *faultGaps) add(r *runReport) {
	if g.LeftOut == nil {
		g.LeftOut, g.WithoutEffect = map[string]int{}, map[string]int{}
	}
	for _, name := range r.LeftOut {
		g.LeftOut[name]++
	}
	for _, name := range r.WithoutEffect {
		g.WithoutEffect[name]++
	}
}

// describe returns a line for each fault that some of the runs did not have.
func (g *faultGaps) describe(runs int) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(g.LeftOut)) {
		lines = append(lines, fmt.Sprintf("fault %s was left out of %d of %d runs; %s", name, g.LeftOut[name], runs, forceAdvice))
	}
	for _, name := range slices.Sorted(maps.Keys(g.WithoutEffect)) {
		lines = append(lines, fmt.Sprintf("fault %s was enabled but never took effect in %d of %d runs", name, g.WithoutEffect[name], runs))
	}
	return lines
}
