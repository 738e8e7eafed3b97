// Package shrink minimizes a failing run by removing and simplifying decisions
// for as long as the same check fails.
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
	s.shorten()
	for {
		was := s.best.String()
		s.faults()
		s.clients()
		s.cluster()
		s.config()
		s.turns()
		s.durations()
		s.gaps()
		if s.best.String() == was {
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
	if p.Validate() != nil || slices.ContainsFunc(p.Faults, func(f plan.Fault) bool { return !p.Config.Bears(f.Kind, f.On) }) {
		return false
	}
	got, fails := s.run(p)
	if fails {
		s.best = got
	}
	return fails
}

// minimize removes as many of count() items as possible. It tries to remove all, then halves, quarters and so
// on, down to single items. without returns the best plan without the items in [from, next). Each size is
// tried from the end of the list, so a removal does not shift the items that are yet to be tried.
func (s *shrinker) minimize(count func() int, without func(from, next int) plan.Plan) {
	for size := count(); size > 0; size /= 2 {
		for next := count(); next > 0; {
			from := max(next-size, 0)
			s.try(without(from, next))
			next = min(from, count()) // a successful run may have dropped further items
		}
	}
}

func (s *shrinker) faults() {
	s.minimize(func() int { return len(s.best.Faults) }, func(from, next int) plan.Plan {
		p := s.best
		p.Faults = slices.Delete(slices.Clone(p.Faults), from, next)
		return p
	})
}

func (s *shrinker) turns() {
	s.minimize(func() int { return len(s.best.Turns) }, func(from, next int) plan.Plan {
		p := s.best
		p.Turns = slices.Delete(slices.Clone(p.Turns), from, next)
		return p
	})
}

// clients tries to remove all turns of some clients.
func (s *shrinker) clients() {
	s.minimize(func() int { return len(s.best.Clients()) }, func(from, next int) plan.Plan {
		p := s.best
		gone := p.Clients()[from:next]
		p.Turns = slices.DeleteFunc(slices.Clone(p.Turns), func(t plan.Turn) bool { return slices.Contains(gone, t.Client) })
		return p
	})
}

// config tries to reset settings to their values in swarm.Plain, the simplest configuration. Unlike names the
// settings that differ, and Like copies the named ones. The duration is left to shorten and gaps.
func (s *shrinker) config() {
	plain := swarm.Plain()
	unlike := func() []string {
		return slices.DeleteFunc(s.best.Config.Unlike(plain), func(name string) bool { return name == "duration_ms" })
	}
	s.minimize(func() int { return len(unlike()) }, func(from, next int) plan.Plan {
		p := s.best
		p.Config = p.Config.Like(plain, unlike()[from:next])
		return p
	})
}

// cluster tries to remove the nodes with the highest ids, and keeps the smallest cluster that fails.
func (s *shrinker) cluster() {
	for n := int64(1); n < s.best.Config.Nodes; n++ {
		p := s.best
		c := &p.Config
		c.Nodes = n
		for c.Voters > n {
			c.Voters -= 2 // keep it odd: an even count tolerates no more failures
		}
		c.Replication, c.MinISR = min(c.Replication, n), min(c.MinISR, n)
		for f := range swarm.Faults() {
			c.SetIntervalMillis(f, 0) // the plan lists the occurrences
		}
		p.Faults = slices.DeleteFunc(slices.Clone(p.Faults), func(f plan.Fault) bool { return f.On > n })
		if s.try(p) {
			return
		}
	}
}

// shorten halves the load phase for as long as the run still fails.
func (s *shrinker) shorten() {
	for {
		p := s.best
		p.Config.DurationMillis /= 2
		end := loadDuration(&p)
		p.Faults = slices.DeleteFunc(slices.Clone(p.Faults), func(f plan.Fault) bool { return f.At > end })
		p.Turns = slices.DeleteFunc(slices.Clone(p.Turns), func(t plan.Turn) bool { return t.At > end })
		if !s.try(p) {
			return
		}
	}
}

// durations tries to shorten each fault, to 10 ms and then to four times as much until the run fails. A
// successful try replaces the best plan, which may then have fewer faults.
func (s *shrinker) durations() {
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

// gaps tries to shorten the idle time before each decision and before the end of the load phase: to 1 ms, an
// eighth or a half, whichever first keeps the failure.
func (s *shrinker) gaps() {
	for i := 0; ; i++ {
		at := times(&s.best)
		if i >= len(at) {
			return
		}
		gap := at[i]
		if i > 0 {
			gap -= at[i-1]
		}
		for _, left := range [...]time.Duration{time.Millisecond, gap / 8, gap / 2} {
			if left >= time.Millisecond && left < gap && s.try(shiftEarlier(s.best, at[i], gap-left)) {
				break
			}
		}
	}
}

// loadDuration returns the length of the load phase.
func loadDuration(p *plan.Plan) time.Duration {
	return time.Duration(p.Config.DurationMillis) * time.Millisecond
}

// times returns the sorted times of all decisions and of the end of the load phase.
func times(p *plan.Plan) []time.Duration {
	out := []time.Duration{loadDuration(p)}
	for _, f := range p.Faults {
		out = append(out, f.At)
	}
	for _, t := range p.Turns {
		out = append(out, t.At)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// shiftEarlier returns p with every decision at or after from moved earlier, and the load phase shortened by
// the same amount.
func shiftEarlier(p plan.Plan, from, by time.Duration) plan.Plan {
	p.Faults, p.Turns = slices.Clone(p.Faults), slices.Clone(p.Turns)
	for i := range p.Faults {
		if f := &p.Faults[i]; f.At >= from {
			f.At -= by
		}
	}
	for i := range p.Turns {
		if t := &p.Turns[i]; t.At >= from {
			t.At -= by
		}
	}
	p.Config.DurationMillis = max(1, p.Config.DurationMillis-by.Milliseconds())
	return p
}
