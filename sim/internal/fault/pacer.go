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

// pacer injects disruptive faults in bursts, and lets clients make progress in between: a cluster that is
// never available commits nothing that it could lose.
//
// A fault that falls due is not injected at once, but queued by hold. tick injects queued faults, up to
// Config.Search.Burst of them in one burst. The next burst begins once the clients have made progress, or
// once the faults have been over for recoveryTime. Progress suffices even while earlier faults last, so
// faults still overlap as long as the cluster tolerates them.
type pacer struct {
	in  *Injector
	rng *rand.Rand
	due []swarm.Fault // the kinds of fault that are waiting for a burst
	// left is the number of faults that the current burst may still inject. It can be negative, because the
	// aimer injects further faults right after events such as elections, and those count too.
	left    int64
	appends int64         // the number of appends acknowledged before the latest fault
	endsAt  clock.Instant // when the last of the faults so far ends
}

func (p *pacer) enabled() bool { return p.in.c.Config.Search.Burst > 0 }

// start initializes the pacer, and starts its timer if the run is paced.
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

// tick starts a new burst once the previous one is used up and either the clients have made progress or
// recoveryTime has passed. It injects one queued fault if a burst is in progress, and schedules the next
// occurrence of that kind. It repeats at random intervals until the faults have ended.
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
	// The last entry of Injected is the new fault, and For is the duration that it has drawn.
	p.endsAt = max(p.endsAt, in.c.Kernel.Now().Add(in.Injected[len(in.Injected)-1].For))
}
