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
	// progressCommits is the number of committed transactions that progress also needs, if the run awaits them.
	progressCommits = 12
	// recoveryTime is how long the pacer waits for progress after all faults have ended.
	recoveryTime = 1500 * time.Millisecond
)

// pacer injects disruptive faults in bursts, and lets clients make progress in between: a cluster that is
// never available commits nothing that it could lose.
//
// A fault that falls due is not injected at once, but queued by enqueue. tick injects queued faults, up to
// Config.Search.Burst of them in one burst. The next burst begins once the clients have made progress, or
// once the faults have been over for recoveryTime. Progress suffices even while earlier faults last, so
// faults still overlap as long as the cluster tolerates them.
type pacer struct {
	injector *Injector
	rng      *rand.Rand
	queued   []swarm.Fault // the kinds of fault that are waiting for a burst
	// burstRemaining is the number of faults that the current burst may still inject. It can be negative, because
	// transitionTrigger injects further faults right after events such as elections, and those count too.
	burstRemaining     int64
	appendsAtLastFault int64         // the number of appends acknowledged before the latest fault
	commitsAtLastFault int64         // likewise of committed transactions
	endsAt             clock.Instant // when the last of the faults so far ends
}

func (p *pacer) enabled() bool { return p.injector.cluster.Config.Search.Burst > 0 }

// start initializes the pacer, and starts its timer if the run is paced.
func (p *pacer) start(in *Injector) {
	*p = pacer{injector: in, rng: in.cluster.Kernel.Stream("pacer"), endsAt: in.cluster.Kernel.Now()}
	if p.enabled() {
		p.tick()
	}
}

// enqueue queues a fault that is due until the next burst. It returns false, without queueing it, if the
// fault is not paced and should be injected now.
func (p *pacer) enqueue(kind swarm.Fault) bool {
	if !p.enabled() || kindOf(kind).unpaced {
		return false
	}
	p.queued = append(p.queued, kind)
	return true
}

// tick starts a new burst once the previous one is used up and either the clients have made progress or
// recoveryTime has passed. It injects one queued fault if a burst is in progress, and schedules the next
// occurrence of that kind. It repeats at random intervals until the faults have ended.
func (p *pacer) tick() {
	c := p.injector.cluster
	if c.FaultsEnded {
		return
	}
	if p.burstRemaining <= 0 {
		madeProgress := p.injector.clients.Appends() >= p.appendsAtLastFault+progressAppends
		if commits, awaited := p.injector.clients.Commits(); awaited && commits < p.commitsAtLastFault+progressCommits {
			madeProgress = false
		}
		if madeProgress || c.Kernel.Now().Sub(p.endsAt) > recoveryTime {
			p.burstRemaining = 1 + p.rng.Int64N(c.Config.Search.Burst)
		}
	}
	if c.FaultsActive && p.burstRemaining > 0 && len(p.queued) > 0 {
		i := p.rng.IntN(len(p.queued))
		kind := p.queued[i]
		p.queued = slices.Delete(p.queued, i, i+1)
		p.inject(plan.Fault{Kind: kind})
		p.injector.schedule(kind)
	}
	c.Kernel.After(kernel.Skewed(p.rng, 5*time.Millisecond, 400*time.Millisecond), callback(p.tick), 0, 0)
}

// inject injects a fault as part of the current burst.
func (p *pacer) inject(f plan.Fault) {
	in := p.injector
	in.injectNext(f)
	p.burstRemaining--
	p.appendsAtLastFault = in.clients.Appends()
	p.commitsAtLastFault, _ = in.clients.Commits()
	duration := in.Injected[len(in.Injected)-1].For // as the new fault has drawn it
	p.endsAt = max(p.endsAt, in.cluster.Kernel.Now().Add(duration))
}
