package fault

import (
	"math/rand/v2"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/swarm"
)

const healPollInterval = 10 * time.Millisecond

// healPeriod is a pause in the faults while the load continues. It checks that the cluster recovers: within
// cluster.HealLimit, every node must serve and the operations begun before the period must have ended.
//
// Two kinds of fault start a period. After swarm.HealPeriod, the faults resume as soon as the cluster has
// recovered. After swarm.Absence, an outage comes first: a scripted scenario keeps one node down, with
// nothing else wrong, and checks that the cluster stays available. The caller polls OutageDue, and runs
// that scenario with RunOutage.
type healPeriod struct {
	fault     *occurrence   // the fault that began the latest period
	startedAt clock.Instant // when the latest period began
	skipped   []swarm.Fault // the kinds of fault that fell due during the period
	outageDue bool          // the cluster has recovered, and RunOutage has yet to be called
}

// startHealPeriod implements swarm.HealPeriod: it starts a heal period.
func startHealPeriod(f *occurrence) {
	f.count()
	f.healPeriod.begin(f)
}

// healBeforeOutage implements swarm.Absence: it starts a heal period, after which only the target is
// taken down.
func healBeforeOutage(f *occurrence) { f.healPeriod.begin(f) }

// begin undoes all faults, starts the operator's repairs, and schedules the first check for recovery. In a
// replayed plan the fault has a duration, and the period lasts at least that long.
func (h *healPeriod) begin(f *occurrence) {
	f.heal()
	f.StartRepairs()
	h.fault = f
	h.startedAt = f.cluster.Kernel.Now()
	f.cluster.Kernel.After(max(healPollInterval, f.planned().For), h, 0, 0)
}

// HandleEvent implements kernel.Handler. It polls until the cluster has recovered, and then ends the period or
// marks its outage as due.
func (h *healPeriod) HandleEvent(kernel.EventType, uint64) {
	f, c := h.fault, h.fault.cluster
	serving := len(c.Machines) == 1 && c.Machines[0].Serving() || c.AllServing()
	lasted := c.Kernel.Now().Sub(h.startedAt)
	switch {
	case c.FaultsEnded: // the load phase is over, so the faults do not resume
	// The period is over if the cluster has recovered. It is also over if recovery cannot be required,
	// because faults have destroyed the last copy of some data or left a node unable to start.
	case c.DataLost() || c.LastCopyCorrupt() || c.AnyDead() || serving && f.clients.CompletedSince(h.startedAt):
		f.planned().For = lasted // recorded in the plan for replays
		h.outageDue = f.planned().Kind == swarm.Absence
		if !h.outageDue {
			h.end()
		}
	case lasted >= cluster.HealLimit:
		c.Check.Violate("operations complete", "during a heal period: %s", f.clients.DescribePending())
	default:
		c.Kernel.After(healPollInterval, h, 0, 0)
	}
}

// end resumes fault injection, and reschedules the kinds that fell due during the period.
func (h *healPeriod) end() {
	h.fault.cluster.FaultsActive = true
	for _, kind := range h.skipped {
		h.fault.schedule(kind)
	}
	h.skipped = nil
}

// OutageDue reports whether a heal period has ended and the caller must now call RunOutage. The outage
// scenario advances the simulation itself, so it cannot be run from within an event.
func (in *Injector) OutageDue() bool { return in.healPeriod.outageDue }

// RunOutage runs the scenario in which one node is down, and then resumes the faults.
func (in *Injector) RunOutage(scenario func(*cluster.Machine, *rand.Rand)) {
	h := &in.healPeriod
	h.outageDue = false
	scenario(h.fault.target, in.cluster.Kernel.Stream("away", h.fault.planned().N))
	h.end()
}
