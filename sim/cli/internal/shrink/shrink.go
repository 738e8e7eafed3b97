// Package shrink minimizes a failing run by removing and simplifying decisions
// for as long as the same check fails. A run is described by a plan.Plan: a
// configuration and the decisions, each of which is a fault or a turn (one
// operation of a client). Decisions happen during the run's load phase.
//
// Source: Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing
// Input", IEEE TSE 2002.
package shrink

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// Try runs a plan. It returns the decisions that took effect, and whether the run failed
// the same check as the original.
type Try func(plan.Plan) (plan.Plan, bool)

// Shrink returns the smallest failing plan that it finds. p holds the decisions that took
// effect in a failing run.
func Shrink(p plan.Plan, try Try) plan.Plan {
	s := &shrinker{best: p, run: try}
	// After the first step, repeat all kinds of simplification until none changes the plan.
	s.shortenLoad()
	for {
		before := s.best.String()
		s.removeFaults()
		s.removeClients()
		s.removeNodes()
		s.resetSettings()
		s.removeTurns()
		s.shortenFaults()
		s.shortenGaps()
		if s.best.String() == before {
			return s.best
		}
	}
}

type shrinker struct {
	best plan.Plan // the smallest failing plan so far
	run  Try
}

// try runs p, and keeps it as the best plan if it fails. It skips invalid plans, and those
// with a fault that their configuration is not expected to tolerate.
func (s *shrinker) try(p plan.Plan) bool {
	cfg := p.Config
	for _, f := range p.Faults {
		cfg.SetIntervalMillis(f.Kind, 1)
	}
	intolerable := func(f plan.Fault) bool { return !cfg.Tolerates(f.Kind, f.On) }
	if p.Validate() != nil || slices.ContainsFunc(p.Faults, intolerable) {
		return false
	}
	got, fails := s.run(p)
	if fails {
		s.best = got
	}
	return fails
}

// minimize removes as many of count() items as possible. It tries to remove all, then halves, quarters and so
// on, down to single items. without returns the best plan without the items in [from, end). Each size is
// tried from the end of the list, so a removal does not shift the items that are yet to be tried.
func (s *shrinker) minimize(count func() int, without func(from, end int) plan.Plan) {
	for size := count(); size > 0; size /= 2 {
		for end := count(); end > 0; {
			from := max(end-size, 0)
			s.try(without(from, end))
			end = min(from, count()) // a successful run may have dropped further items
		}
	}
}

func (s *shrinker) removeFaults() {
	s.minimize(func() int { return len(s.best.Faults) }, func(from, end int) plan.Plan {
		p := s.best
		p.Faults = slices.Delete(slices.Clone(p.Faults), from, end)
		return p
	})
}

func (s *shrinker) removeTurns() {
	s.minimize(func() int { return len(s.best.Operations) }, func(from, end int) plan.Plan {
		p := s.best
		p.Operations = slices.Delete(slices.Clone(p.Operations), from, end)
		return p
	})
}

// removeClients tries to remove all turns of some clients.
func (s *shrinker) removeClients() {
	s.minimize(func() int { return len(s.best.Clients()) }, func(from, end int) plan.Plan {
		p := s.best
		removed := p.Clients()[from:end]
		p.Operations = slices.DeleteFunc(slices.Clone(p.Operations), func(t plan.Operation) bool { return slices.Contains(removed, t.Client) })
		return p
	})
}

// resetSettings tries to reset settings to their values in swarm.Plain, the simplest configuration.
// The duration is left to shortenLoad and shortenGaps.
func (s *shrinker) resetSettings() {
	plain := swarm.Plain()
	plain.Scenario = min(s.best.Config.Scenario, swarm.NoScenario) // the zero value would add scenarios
	differing := func() []string {
		return slices.DeleteFunc(s.best.Config.DifferingSettings(plain), func(name string) bool { return name == "duration_ms" })
	}
	s.minimize(func() int { return len(differing()) }, func(from, end int) plan.Plan {
		p := s.best
		p.Config = p.Config.WithSettingsFrom(plain, differing()[from:end])
		return p
	})
}

// removeNodes tries to remove the nodes with the highest ids, and keeps the smallest cluster that fails.
func (s *shrinker) removeNodes() {
	for n := int64(1); n < s.best.Config.Nodes; n++ {
		p := s.best
		c := &p.Config
		c.Nodes = n
		for c.Voters > n {
			c.Voters -= 2 // keep it odd: an even count tolerates no more failures
		}
		c.Replication, c.MinISR = min(c.Replication, n), min(c.MinISR, n)
		for f := range swarm.Faults() {
			c.SetIntervalMillis(f, 0) // no random faults: p.Faults already lists each one
		}
		p.Faults = slices.DeleteFunc(slices.Clone(p.Faults), func(f plan.Fault) bool { return f.On > n })
		if s.try(p) {
			return
		}
	}
}

// shortenLoad halves the load phase for as long as the run still fails.
func (s *shrinker) shortenLoad() {
	for {
		p := s.best
		p.Config.DurationMillis /= 2
		end := loadDuration(&p)
		p.Faults = slices.DeleteFunc(slices.Clone(p.Faults), func(f plan.Fault) bool { return f.At > end })
		p.Operations = slices.DeleteFunc(slices.Clone(p.Operations), func(t plan.Operation) bool { return t.At > end })
		if !s.try(p) {
			return
		}
	}
}

// shortenFaults tries to shorten each fault, to 10 ms and then to four times as much until the run fails. A
// successful try replaces the best plan, which may then have fewer faults.
func (s *shrinker) shortenFaults() {
	for i := 0; i < len(s.best.Faults); i++ {
		for d := 10 * time.Millisecond; i < len(s.best.Faults) && d < s.best.Faults[i].For; d *= 4 {
			p := s.best
			p.Faults = slices.Clone(p.Faults)
			p.Faults[i].For = d
			if s.try(p) {
				break
			}
		}
	}
}

// shortenGaps tries to shorten the idle time before each decision and before the end of the load phase: to 1 ms, an
// eighth or a half, whichever first keeps the failure.
func (s *shrinker) shortenGaps() {
	for i := 0; ; i++ {
		instants := decisionTimes(&s.best)
		if i >= len(instants) {
			return
		}
		gap := instants[i]
		if i > 0 {
			gap -= instants[i-1]
		}
		for _, shorter := range [...]time.Duration{time.Millisecond, gap / 8, gap / 2} {
			if shorter < time.Millisecond || shorter >= gap {
				continue
			}
			if s.try(shiftEarlier(s.best, instants[i], gap-shorter)) {
				break
			}
		}
	}
}

// loadDuration returns the length of the load phase.
func loadDuration(p *plan.Plan) time.Duration {
	return time.Duration(p.Config.DurationMillis) * time.Millisecond
}

// decisionTimes returns the sorted times of all decisions and of the end of the load phase.
func decisionTimes(p *plan.Plan) []time.Duration {
	out := []time.Duration{loadDuration(p)}
	for _, f := range p.Faults {
		out = append(out, f.At)
	}
	for _, t := range p.Operations {
		out = append(out, t.At)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// shiftEarlier returns p with every decision at or after from moved earlier, and the load phase shortened by
// the same amount.
func shiftEarlier(p plan.Plan, from, by time.Duration) plan.Plan {
	p.Faults, p.Operations = slices.Clone(p.Faults), slices.Clone(p.Operations)
	for i := range p.Faults {
		if f := &p.Faults[i]; f.At >= from {
			f.At -= by
		}
	}
	for i := range p.Operations {
		if t := &p.Operations[i]; t.At >= from {
			t.At -= by
		}
	}
	p.Config.DurationMillis = max(1, p.Config.DurationMillis-by.Milliseconds())
	return p
}
