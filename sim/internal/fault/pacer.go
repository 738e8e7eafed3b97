package fault

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

const (
	// progressAppends is the number of acknowledged appends that counts as progress.
	progressAppends = 8
	// recoveryTime is how long the pacer waits for progress after all faults have ended.
	recoveryTime = 1500 * time.Millisecond
)

// pacer injects disruptive faults in bursts, and lets clients make progress in between: a
// cluster that is never available commits nothing that it could lose. Lasting faults
// still overlap as long as the cluster tolerates them.
type pacer struct {
	in      *Injector
	rng     *rand.Rand
	due     []swarm.Fault // waiting for a burst
	left    int64         // faults left in the current burst; those of the aimer can make it negative
	appends int64         // acknowledged before the latest fault
	endsAt  clock.Instant // of the faults so far
}

func (p *pacer) enabled() bool { return p.in.c.Config.Search.Burst > 0 }

func (p *pacer) start(in *Injector) {
	if *p = (pacer{in: in, rng: in.c.Kernel.Stream("pacer"), endsAt: in.c.Kernel.Now()}); p.enabled() {
		p.tick()
	}
}

// hold queues a fault that is due until the next burst. It returns false, without queueing it, if the
// fault is not paced and should be injected now.
func (p *pacer) hold(kind swarm.Fault) bool {
	if !p.enabled() || kindOf(kind).unpaced {
		return false
	}
	p.due = append(p.due, kind)
	return true
}

// tick starts a new burst once the clients have made progress or recoveryTime has passed, and injects
// one queued fault if a burst is in progress.
func (p *pacer) tick() {
	c := p.in.c
	if c.FaultsEnded {
		return
	}
	if p.left <= 0 && (p.in.clients.Appends() >= p.appends+progressAppends || c.Kernel.Now().Sub(p.endsAt) > recoveryTime) {
		p.left = 1 + p.rng.Int64N(c.Config.Search.Burst)
	}
	if c.FaultsActive && p.left > 0 && len(p.due) > 0 {
		i := p.rng.IntN(len(p.due))
		kind := p.due[i]
		p.due = slices.Delete(p.due, i, i+1)
		p.inject(plan.Fault{Kind: kind})
		p.in.schedule(kind)
	}
	c.Kernel.After(kernel.Skewed(p.rng, 5*time.Millisecond, 400*time.Millisecond), callback(p.tick), 0, 0)
}

// inject injects a fault as part of the current burst.
func (p *pacer) inject(f plan.Fault) {
	in := p.in
	in.injectNext(f)
	p.left--
	p.appends = in.clients.Appends()
	p.endsAt = max(p.endsAt, in.c.Kernel.Now().Add(in.Injected[len(in.Injected)-1].For))
}
