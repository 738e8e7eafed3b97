package sim

import (
	"math/rand/v2"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/film"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// strikeProcess does what happens to processes, their machines and their clocks, and says
// whether the fault is one of these.
func (f *faults) strikeProcess(kind swarm.Fault, m *machine, rng *rand.Rand) bool {
	w := f.w
	switch kind {
	case swarm.Kill:
		m.away = f.struck[len(f.struck)-1].For
		m.kill()
	case swarm.Power:
		m.away = f.struck[len(f.struck)-1].For
		if rng.IntN(4) == 0 {
			m.powerOff() // between two jobs
		} else {
			m.disk.SetFuse(rng.Int64N(40), rng.Uint64())
		}
	case swarm.Blackout:
		w.count(happened[kind])
		for _, m := range w.machines {
			m.powerOff()
		}
	case swarm.KillAll:
		w.count(happened[kind])
		for _, m := range w.machines {
			m.kill()
		}
	case swarm.KillAgain:
		f.killAgain(m, rng)
	case swarm.Restart:
		m.shutdown()
	case swarm.Rolling:
		if f.rolling < 0 {
			w.count(happened[kind])
			f.rolling, f.rollings = 0, rng.Uint64()
			f.roll()
		}
	case swarm.Pause:
		f.halt(kind, m, kernel.Skewed(rng, time.Millisecond, 3*time.Second), f.pause)
	case swarm.LongPause:
		f.halt(kind, m, kernel.Between(rng, 9*time.Second, 14*time.Second), f.pause)
	case swarm.Suspend:
		f.halt(kind, m, kernel.Skewed(rng, time.Millisecond, 14*time.Second), f.suspend)
	case swarm.Throttle:
		f.halt(kind, m, kernel.Skewed(rng, 200*time.Millisecond, 10*time.Second), f.throttle)
	case swarm.WallStep:
		w.count(happened[kind])
		w.clocks.step(m, rng.Int64N(7_200_000)-3_600_000)
	case swarm.Drift:
		w.count(happened[kind])
		m.drift(rng.Int64N(2*maxDrift+1) - maxDrift)
	case swarm.Beyond:
		w.count(happened[kind])
		w.check.Beyond = true
		m.drift([]int64{-million, -900_000, -500_000, 500_000, 4 * million}[rng.IntN(5)])
	default:
		return false
	}
	return true
}

// killAgain kills a process, and those after it in their first moments.
func (f *faults) killAgain(m *machine, rng *rand.Rand) {
	m.kill()
	f.repeat(f.until(kernel.Between(rng, 300*time.Millisecond, 3*time.Second)), func() time.Duration {
		if m.node != nil && !m.ready() {
			f.w.count(happened[swarm.KillAgain])
			m.kill()
		}
		return kernel.Skewed(rng, time.Millisecond, 200*time.Millisecond)
	})
}

// halt lets a process not run for a while, which is drawn as d, in one of some ways.
func (f *faults) halt(kind swarm.Fault, m *machine, d time.Duration, how func(*machine, clock.Instant)) {
	if m.node != nil && !m.paused() {
		f.w.count(happened[kind])
		how(m, f.until(d))
	}
}

func (f *faults) pause(m *machine, until clock.Instant) {
	m.pausedUntil, m.slept = until, f.w.k.Now()
	f.w.camera.Process(m.id, film.Paused, "")
	m.after(until.Sub(f.w.k.Now()), whatResume, 0)
}

// throttle lets a process run for a fifth of the time only, as a quota on its CPU does.
func (f *faults) throttle(m *machine, until clock.Instant) {
	const period = 100 * time.Millisecond // Linux: cpu.max
	f.repeat(until, func() time.Duration {
		if m.node != nil && !m.paused() {
			f.pause(m, f.w.k.Now().Add(period*4/5))
		}
		return period
	})
}

// suspend is a pause during which the process's clock stands still too.
func (f *faults) suspend(m *machine, until clock.Instant) {
	f.w.check.Beyond = true
	f.pause(m, until)
	m.drift(-million)
	f.last(until, func() { m.drift(0) })
}

// roll restarts the next node, once the one before it serves again or takes too
// long.
func (f *faults) roll() {
	w := f.w
	if f.rolling < 0 {
		return
	}
	if f.rolling >= len(w.machines) {
		f.rolling = -1
		return
	}
	m := w.machines[f.rolling]
	f.rolling++
	m.shutdown()
	rng := w.k.Stream("rolling", f.rollings, uint64(f.rolling))
	w.k.After(kernel.Between(rng, 300*time.Millisecond, 3*time.Second), f, whatRoll, 0)
}
