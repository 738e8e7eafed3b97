package harness

import (
	"math/rand/v2"
	"time"
)

// runNemesis injects one fault at a time until done is closed, with a random interval between faults.
// Once half of the time limit has passed, it also kills Config.Deaths nodes for good. When it
// returns, all faults are healed except those kills.
func (r *run) runNemesis(done <-chan struct{}) {
	if len(r.cfg.Faults) == 0 && r.cfg.Deaths == 0 {
		<-done
		return
	}
	rnd := rand.New(rand.NewPCG(r.cfg.Seed, 3))
	for r.sleepRandom(rnd, done) {
		if r.now() >= r.cfg.TimeLimit/2 {
			r.killPermanently()
		}
		if len(r.cfg.Faults) == 0 {
			continue
		}
		heal := r.injectFault(rnd)
		continues := r.sleepRandom(rnd, done)
		heal()
		if !continues {
			break
		}
	}
	r.killPermanently()
}

// killPermanently kills the first Config.Deaths nodes, unless they are already dead.
func (r *run) killPermanently() {
	for len(r.net.names)-len(r.liveNodes()) < r.cfg.Deaths {
		r.mu.Lock()
		victim := r.net.names[r.deadCount]
		r.deadCount++
		r.mu.Unlock()
		r.net.kill(victim)
	}
}

// sleepRandom waits for a random interval and reports whether the main phase continues.
func (r *run) sleepRandom(rnd *rand.Rand, done <-chan struct{}) bool {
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
	living := r.liveNodes()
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
	if err := r.bootAll(names); err != nil {
		r.net.mu.Lock()
		defer r.net.mu.Unlock()
		if r.net.exitErr == nil {
			r.net.exitErr = err
		}
	}
}
