package fault

// This file has the faults that kill, restart or pause processes, or cut a machine's power.

import (
	"time"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// kill kills the target's process. The machine starts another by itself, but not before the duration that the
// plan gives (For), if any.
func kill(f *occurrence) {
	f.target.MinDowntime = f.planned().For
	f.target.Kill()
}

// killWhileStarting kills a process, and then its successors before they serve.
func killWhileStarting(f *occurrence) {
	f.target.Kill()
	end := f.until(kernel.Between(f.rng, 300*time.Millisecond, 3*time.Second))
	f.repeat(end, func() time.Duration {
		if f.target.Node != nil && !f.target.Serving() {
			f.count()
			f.target.Kill()
		}
		return kernel.Skewed(f.rng, time.Millisecond, 200*time.Millisecond)
	})
}

func killAll(f *occurrence) {
	f.count()
	for _, m := range f.cluster.Machines {
		m.Kill()
	}
}

// cutPower cuts the power between two jobs, or at one of the next file-system calls.
func cutPower(f *occurrence) {
	f.target.MinDowntime = f.planned().For
	// In a run that measures a fixed load, the time of the cut must not depend on what the node does.
	// After the load, the node may make no further call.
	if f.rng.IntN(4) == 0 || f.cluster.Config.Measured() || f.cluster.Kernel.Now() > loadEnd(f.cluster) {
		f.target.PowerOff()
	} else {
		// Cut the power at one of the next 40 calls. The second argument selects how much of a write survives.
		f.disk().CutPowerAt(f.rng.Int64N(40), f.rng.Uint64())
	}
}

func cutPowerEverywhere(f *occurrence) {
	f.count()
	for _, m := range f.cluster.Machines {
		m.PowerOff()
	}
}

func restart(f *occurrence) { f.target.Shutdown() }

// rollingRestart is the state of the one rolling restart that can be in progress.
type rollingRestart struct {
	active bool
	next   int    // the index of the next machine to restart
	stream uint64 // identifies its random streams
}

func restartRolling(f *occurrence) {
	if !f.rolling.active {
		f.count()
		f.rolling = rollingRestart{active: true, stream: f.rng.Uint64()}
		restartNext(f.Injector)
	}
}

// restartNext shuts down the next node of a rolling restart, without waiting for the previous one to be
// back.
func restartNext(in *Injector) {
	r := &in.rolling
	// The rolling restart ends after the last machine, or when healing has cleared active.
	r.active = r.active && r.next < len(in.cluster.Machines)
	if !r.active {
		return
	}
	in.cluster.Machines[r.next].Shutdown()
	r.next++
	rng := in.cluster.Kernel.Stream("rolling", r.stream, uint64(r.next))
	in.after(kernel.Between(rng, 300*time.Millisecond, 3*time.Second), func() { restartNext(in) })
}

func isRunning(m *cluster.Machine) bool { return m.Node != nil && !m.Paused() }

func pause(f *occurrence) { pauseFor(f, kernel.Skewed(f.rng, time.Millisecond, 3*time.Second)) }

// pauseLong pauses a process for longer than any session timeout. In a run that caps the duration of
// faults, it outlasts only the shorter timeouts.
func pauseLong(f *occurrence) {
	// A duration in the plan overrides the one passed to pauseFor, and is not capped.
	if p := f.planned(); p.For == 0 && f.cluster.Config.Search.MaxFaultMillis > 0 {
		p.For = kernel.Between(f.rng, 1500*time.Millisecond, 3500*time.Millisecond)
	}
	pauseFor(f, kernel.Between(f.rng, 9*time.Second, 14*time.Second))
}

func pauseFor(f *occurrence, d time.Duration) {
	if isRunning(f.target) {
		f.count()
		f.target.Pause(f.until(d))
	}
}

// throttle lets a process run for a fifth of the time, as a CPU quota does.
func throttle(f *occurrence) {
	const period = 100 * time.Millisecond // the default of Linux's cpu.max
	if !isRunning(f.target) {
		return
	}
	f.count()
	end := f.until(kernel.Skewed(f.rng, 200*time.Millisecond, 10*time.Second))
	f.repeat(end, func() time.Duration {
		if isRunning(f.target) {
			f.target.Pause(f.cluster.Kernel.Now().Add(period * 4 / 5))
		}
		return period
	})
}
