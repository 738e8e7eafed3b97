package fault

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/coverage"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

const (
	// Progress is this many acknowledged appends and, if the run awaits them, committed transactions.
	progressAppends, progressCommits = 8, 12
	// defaultSteps is the longest sequence of a run without Search.Burst.
	defaultSteps = 4
)

// sequencer decides when faults strike. It injects them in sequences, and lets the clients make progress in
// between: a cluster that is never available commits nothing that it could lose. Each step of a sequence waits
// for one of four cues:
//   - a pending operation (Search.PendingPercent), for all steps of the sequence;
//   - a situation (Search.AimPercent), of which those that the run has seen least are preferred;
//   - an effect of the earlier steps (Search.StageMillis);
//   - a random delay, after which a fault that has fallen due strikes a random node (Search.Burst).
//
// The plan records only the resulting faults, so a replay needs no sequencer. Every fault strikes after a random
// delay, which gives it an instant of its own, and so the same place among the events of a replay.
type sequencer struct {
	injector *Injector
	cluster  *cluster.Cluster
	rng      *rand.Rand
	maxDelay time.Duration // between two steps that wait for no effect

	due    []swarm.Fault            // the kinds of fault that wait for a step
	seen   map[string]int64         // the occurrences of each situation
	sights map[pendingOperation]int // the polls that have found each operation
	aiming bool                     // the next step waits for a situation
	wait   int                      // numbers the waits; only the latest is live

	sequence  sequence
	remaining int64         // steps of the sequence
	endsAt    clock.Instant // when the last of the faults so far ends
}

// start begins the first sequence, if the run has any of the cues.
func (s *sequencer) start(in *Injector) {
	c, cfg := in.cluster, &in.cluster.Config
	*s = sequencer{
		injector: in, cluster: c, rng: c.Kernel.Stream("sequencer"), seen: map[string]int64{}, endsAt: c.Kernel.Now(),
		maxDelay: min(400*time.Millisecond, cluster.Millis(cfg.DurationMillis)/8), sights: map[pendingOperation]int{},
	}
	if cfg.Search.AimPercent > 0 {
		coverage.Attach(c, s.observe)
	}
	if cfg.Search.Burst > 0 || cfg.Search.AimPercent > 0 || cfg.Search.StageMillis > 0 || cfg.Search.PendingPercent > 0 {
		s.next()
	}
}

// enqueue holds a fault that is due until a step takes it. It returns false if the fault should be injected now.
func (s *sequencer) enqueue(kind swarm.Fault) bool {
	if s.cluster.Config.Search.Burst == 0 || kindOf(kind).unpaced {
		return false
	}
	s.due = append(s.due, kind)
	return true
}

// next waits for the cue of the next step, or for the progress that precedes the next sequence.
func (s *sequencer) next() {
	cfg := &s.cluster.Config.Search
	stage := cluster.Millis(cfg.StageMillis)
	switch {
	case s.remaining == 0:
		// Progress suffices even while earlier faults last, so faults overlap as long as the cluster tolerates them.
		patience := 4 * s.maxDelay
		if cfg.PendingPercent > 0 { // such a sequence takes most of a small run
			patience = s.maxDelay
		}
		s.await(s.progress(), max(s.endsAt.Sub(s.cluster.Kernel.Now()), 0)+patience, s.begin)
	case s.sequence.interrupts:
		s.awaitPending(kernel.Between(s.rng, 0, min(failoverTime, 4*s.maxDelay)))
	case kernel.Percent(s.rng, int(cfg.AimPercent)):
		limit := max(stage, s.maxDelay)
		s.after(kernel.Between(s.rng, limit, 2*limit), s.strikeAnywhere)
		s.aiming = true
	case stage > 0:
		s.await(s.sequence.drawEffect(), 2*stage, func() {
			s.after(kernel.Skewed(s.rng, time.Microsecond, s.maxDelay), func() { s.strike("staged fault", s.sequence.drawTarget(nil)) })
		})
	default:
		s.after(time.Millisecond+kernel.Skewed(s.rng, 0, s.maxDelay), s.strikeAnywhere)
	}
}

// begin starts a sequence. Unless faults that are due wait for it, the cluster first gets a rest.
func (s *sequencer) begin() {
	cfg := &s.cluster.Config
	s.sequence = newSequence(s.cluster, s.rng)
	s.remaining = 1 + s.rng.Int64N(cmp.Or(cfg.Search.Burst, defaultSteps))
	switch {
	case cfg.Search.PendingPercent > 0 && kernel.Percent(s.rng, int(cfg.Search.PendingPercent)):
		s.sequence.interrupts, s.sequence.oneNode = true, len(s.cluster.Machines) == 1
		s.remaining = 3 + s.rng.Int64N(4)
		s.awaitPending(kernel.Between(s.rng, 0, s.maxDelay))
	case cfg.Search.Burst > 0:
		s.next()
	default:
		s.after(kernel.Between(s.rng, 0, cluster.Millis(cfg.DurationMillis)/6), s.next)
	}
}

// observe ends the wait for a situation, at the nth occurrence of a name with a probability of 1/n. Coverage points
// are many, and get 1/n² so that only the rare ones compete with the changes of state.
func (s *sequencer) observe(situation coverage.Situation) {
	s.seen[situation.Name]++
	name, oneIn := situation.Name, s.seen[situation.Name]
	if situation.IsPoint {
		name, oneIn = "a coverage point", oneIn*oneIn
	}
	if !s.aiming || s.rng.Int64N(oneIn) > 0 {
		return
	}
	s.sequence.subject = cmp.Or(situation.Log, s.sequence.subject)
	// What the situation begins takes a few disk writes and round trips.
	window := 4 * time.Duration(s.cluster.Config.DiskMicros+s.cluster.Config.NetMicros) * time.Microsecond
	s.after(kernel.Skewed(s.rng, time.Nanosecond, window), func() { s.strike("fault aimed at "+name, s.sequence.drawTarget(situation.Machine)) })
}

// strike injects a fault into a target: half the time one that is due, and otherwise an additional one.
func (s *sequencer) strike(counter string, target *cluster.Machine) {
	kind, ok := s.sequence.drawKind()
	if len(s.due) > 0 && (!ok || s.rng.IntN(2) == 0) {
		kind, ok = s.takeDue(), true
		defer s.injector.schedule(kind)
	}
	if ok {
		s.cluster.Count(counter)
		s.inject(s.sequence.aim(kind, target))
	}
	s.next()
}

// strikeAnywhere injects a fault that is due, if there is one.
func (s *sequencer) strikeAnywhere() {
	if len(s.due) > 0 {
		kind := s.takeDue()
		s.inject(plan.Fault{Kind: kind})
		s.injector.schedule(kind)
	}
	s.next()
}

// takeDue takes the kind that has waited longest, so that each of a short run's kinds gets its turn.
func (s *sequencer) takeDue() swarm.Fault {
	kind := s.due[0]
	s.due = slices.Delete(s.due, 0, 1)
	return kind
}

func (s *sequencer) inject(f plan.Fault) {
	s.injector.injectNext(f)
	f = s.injector.Injected[len(s.injector.Injected)-1] // with its target and duration
	if f.On > 0 {
		s.sequence.struck = append(s.sequence.struck, f)
	}
	s.remaining--
	s.endsAt = max(s.endsAt, s.cluster.Kernel.Now().Add(f.For))
}

// progress returns a condition that holds once the clients have made progress from now on.
func (s *sequencer) progress() func() bool {
	clients := s.injector.clients
	appendsBefore := clients.Appends()
	commitsBefore, _ := clients.Commits()
	return func() bool {
		commits, awaited := clients.Commits()
		return clients.Appends() >= appendsBefore+progressAppends && (!awaited || commits >= commitsBefore+progressCommits)
	}
}

// await calls then once a condition holds or a limit has passed.
func (s *sequencer) await(condition func() bool, limit time.Duration, then func()) {
	interval := kernel.Between(s.rng, time.Millisecond, 10*time.Millisecond)
	s.after(interval, func() {
		if limit <= interval || condition() {
			then()
		} else {
			s.await(condition, limit-interval, then)
		}
	})
}

// after replaces the current wait by a delay, which a heal period extends.
func (s *sequencer) after(delay time.Duration, then func()) {
	s.aiming = false
	s.wait++
	wait := s.wait
	if s.cluster.Kernel.Now().Add(delay) >= loadEnd(s.cluster) {
		return
	}
	schedule.After(s.cluster.Kernel, delay, func() {
		switch {
		case wait != s.wait:
		case s.cluster.FaultsActive:
			then()
		default:
			s.after(healPollInterval, then)
		}
	})
}
