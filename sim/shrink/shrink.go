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

// Try runs a plan. It returns what really happened of it, and whether it failed as the
// first did.
type Try func(plan.Plan) (plan.Plan, bool)

// Shrink returns the smallest plan it can find that fails. p is what really happened in
// a run that did.
func Shrink(p plan.Plan, try Try) plan.Plan {
	s := &shrinker{best: p, run: try}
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
	best plan.Plan
	run  Try
}

// try takes a plan for the best if it fails, and was not bound to.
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

// fewer leaves out as many of some things as it can: all of them, halves, quarters, until
// each by itself was tried. without returns the best plan without those in [from, next).
func (s *shrinker) fewer(count func() int, without func(from, next int) plan.Plan) {
	for size := count(); size > 0; size /= 2 {
		for next := count(); next > 0; {
			from := max(next-size, 0)
			s.try(without(from, next))
			next = min(from, count())
		}
	}
}

func (s *shrinker) faults() {
	s.fewer(func() int { return len(s.best.Faults) }, func(from, next int) plan.Plan {
		p := s.best
		p.Faults = slices.Delete(slices.Clone(p.Faults), from, next)
		return p
	})
}

func (s *shrinker) turns() {
	s.fewer(func() int { return len(s.best.Turns) }, func(from, next int) plan.Plan {
		p := s.best
		p.Turns = slices.Delete(slices.Clone(p.Turns), from, next)
		return p
	})
}

// clients leaves out all turns of some clients.
func (s *shrinker) clients() {
	s.fewer(func() int { return len(s.best.Clients()) }, func(from, next int) plan.Plan {
		p := s.best
		gone := p.Clients()[from:next]
		p.Turns = slices.DeleteFunc(slices.Clone(p.Turns), func(t plan.Turn) bool { return slices.Contains(gone, t.Client) })
		return p
	})
}

// config makes fields of the configuration plain.
func (s *shrinker) config() {
	plain := swarm.Plain()
	unlike := func() []string {
		return slices.DeleteFunc(s.best.Config.Unlike(plain), func(name string) bool { return name == "duration_ms" })
	}
	s.fewer(func() int { return len(unlike()) }, func(from, next int) plan.Plan {
		p := s.best
		p.Config = p.Config.Like(plain, unlike()[from:next])
		return p
	})
}

// cluster has fewer nodes: those that are left are the first.
func (s *shrinker) cluster() {
	for n := int64(1); n < s.best.Config.Nodes; n++ {
		p := s.best
		c := &p.Config
		c.Nodes = n
		for c.Voters > n {
			c.Voters -= 2 // an even number bears no more than one less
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

// shorten ends the load early.
func (s *shrinker) shorten() {
	for {
		p := s.best
		p.Config.DurationMillis /= 2
		end := load(&p)
		p.Faults = slices.DeleteFunc(slices.Clone(p.Faults), func(f plan.Fault) bool { return f.At > end })
		p.Turns = slices.DeleteFunc(slices.Clone(p.Turns), func(t plan.Turn) bool { return t.At > end })
		if !s.try(p) {
			return
		}
	}
}

// durations has faults last less long.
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

// gaps leaves out time in which nothing is decided on.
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
			if left >= time.Millisecond && left < gap && s.try(sooner(s.best, at[i], gap-left)) {
				break
			}
		}
	}
}

// load is how long there is load.
func load(p *plan.Plan) time.Duration {
	return time.Duration(p.Config.DurationMillis) * time.Millisecond
}

// times are when something happens, and when the load ends, in order.
func times(p *plan.Plan) []time.Duration {
	out := []time.Duration{load(p)}
	for _, f := range p.Faults {
		out = append(out, f.At)
	}
	for _, t := range p.Turns {
		out = append(out, t.At)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// sooner is a plan in which everything from an instant on comes sooner.
func sooner(p plan.Plan, from, by time.Duration) plan.Plan {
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
