package fault

import (
	"cmp"
	"math/rand/v2"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/job"
)

// occurrence is one fault that is being injected.
type occurrence struct {
	*Injector
	target  *cluster.Machine
	rng     *rand.Rand // the only source of the fault's random choices
	index   int        // in Injected
	counter string     // the name under which count counts the fault
}

// planned returns the fault's entry in the plan.
func (f *occurrence) planned() *plan.Fault { return &f.Injected[f.index] }

// dir returns the index of the target's disk that the fault hits. It draws from a new stream each time, so
// every call returns the same disk.
func (f *occurrence) dir() job.Dir {
	if f.target.DiskCount() == 1 {
		return 0
	}
	return job.Dir(f.cluster.Kernel.Stream("fault disk", uint64(f.planned().Kind), f.planned().N).IntN(f.target.DiskCount()))
}

// disk returns the disk that the fault hits. Do not keep the result: a machine replaces its Disk values
// whenever a process ends.
func (f *occurrence) disk() *simdisk.Disk {
	if f.hitsJournalVolume() {
		return f.target.JournalVolume
	}
	return f.target.DiskAt(f.dir())
}

// hitsJournalVolume reports whether the fault hits the target's journal volume instead of dir. Every call returns the same.
func (f *occurrence) hitsJournalVolume() bool {
	return f.target.JournalVolume != nil && f.cluster.Kernel.Stream("fault volume", uint64(f.planned().Kind), f.planned().N).IntN(2) == 0
}

// count records that the fault has had its effect. The disk, the network and the machine
// count the effects that they produce themselves.
func (f *occurrence) count() { f.cluster.Count(f.counter) }

// duration returns how long the fault lasts: as drawn, unless the plan says otherwise. It records the result
// in the plan.
func (f *occurrence) duration(drawn time.Duration) time.Duration {
	p := f.planned()
	if limit := cluster.Millis(f.cluster.Config.Search.MaxFaultMillis); limit > 0 && drawn > limit {
		// Fold it into the upper half of the allowed range, so that capped durations still vary.
		drawn = limit - drawn%(limit/2)
	}
	p.For = cmp.Or(p.For, drawn)
	return p.For
}

// until is like duration, but returns the fault's end and shows it in the timeline.
func (f *occurrence) until(drawn time.Duration) clock.Instant {
	end := f.cluster.Kernel.Now().Add(f.duration(drawn))
	f.cluster.Recorder.SetFaultEnd(end)
	return end
}

// undoAt calls undo at an instant, unless the cluster is healed before. Machine.Heal or simnet.Net.Heal must
// therefore undo the fault as well. The timer runs whichever of the injector's undos are due, rather than
// this one directly, so healing cancels them by emptying that list.
func (f *occurrence) undoAt(at clock.Instant, undo func()) {
	f.undos = append(f.undos, pendingUndo{at, undo})
	f.after(at.Sub(f.cluster.Kernel.Now()), func() {
		pending := f.undos[:0]
		for _, r := range f.undos {
			if r.at > at {
				pending = append(pending, r)
			} else {
				r.undo()
			}
		}
		f.undos = pending
	})
}

// repeat calls step now and after each delay that it returns, until an instant or until
// the cluster is healed.
func (f *occurrence) repeat(until clock.Instant, step func() time.Duration) {
	if f.cluster.Kernel.Now() > until {
		return
	}
	heals := f.healCount
	delay := step()
	f.after(delay, func() {
		if f.healCount == heals {
			f.repeat(until, step)
		}
	})
}
