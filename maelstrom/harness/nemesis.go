package harness

import (
	"math/rand/v2"
	"time"
)

// nemesis injects one fault at a time until done is closed, with a random interval between faults.
// Once half of the time limit has passed, it also kills Config.Deaths nodes for good. When it
// returns, all faults are healed except those kills.
func (r *run) nemesis(done <-chan struct{}) {
	if len(r.cfg.Faults) == 0 && r.cfg.Deaths == 0 {
		<-done
		return
	}
	rnd := rand.New(rand.NewPCG(r.cfg.Seed, 3))
	for r.sleep(rnd, done) {
		if r.now() >= r.cfg.TimeLimit/2 {
			r.killPermanently()
		}
		if len(r.cfg.Faults) == 0 {
			continue
		}
		heal := r.injectFault(rnd)
		more := r.sleep(rnd, done)
		heal()
		if !more {
			break
		}
	}
	r.killPermanently()
}

// killPermanently kills the first Config.Deaths nodes, unless they are already dead.
func (r *run) killPermanently() {
	for len(r.net.names)-len(r.living()) < r.cfg.Deaths {
		r.mu.Lock()
		victim := r.net.names[r.dead]
		r.dead++
		r.mu.Unlock()
		r.net.kill(victim)
	}
}

// sleep waits for a random interval and reports whether the main phase continues.
func (r *run) sleep(rnd *rand.Rand, done <-chan struct{}) bool {
	timer := time.NewTimer(r.randomDuration(rnd, r.cfg.FaultEvery))
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-done:
		return false
	}
}

// injectFault starts a random fault and returns the function that heals it.
func (r *run) injectFault(rnd *rand.Rand) (heal func()) {
	fault := r.cfg.Faults[rnd.IntN(len(r.cfg.Faults))]
	living := r.living()
	victims := living
	if fault != KillAll {
		victims = []string{living[rnd.IntN(len(living))]}
	}
	r.mu.Lock()
	r.faults[fault]++
	r.mu.Unlock()
	switch fault {
	case Partition:
		r.net.partition(rnd)
		return r.net.heal
	case OneWay:
		r.net.blockOneWay(victims[0], rnd.IntN(2) == 0)
		return r.net.heal
	case Pause:
		r.net.signal(victims[0], Process.Pause)
		return func() { r.net.signal(victims[0], Process.Resume) }
	default: // Kill or KillAll
		for _, victim := range victims {
			r.net.kill(victim)
		}
		return func() { r.reboot(victims) }
	}
}

// reboot restarts killed nodes. It records a failure as an unexpected exit, which ends the run.
func (r *run) reboot(names []string) {
	for _, name := range names {
		if err := r.boot(name); err != nil {
			r.net.mu.Lock()
			defer r.net.mu.Unlock()
			if r.net.exited == nil {
				r.net.exited = err
			}
			return
		}
	}
}
