// Package fault injects faults into a simulated cluster and repairs them. FAULTS.md describes each kind,
// and sim/README.md explains how to add one.
//
// A kind of fault is implemented by a function that takes an occurrence: one injection, with its target
// machine (f.m), its random stream (f.rng) and the cluster (f.c). The package uses these terms:
//   - The load phase is the part of a run in which clients work and faults are injected.
//   - The plan lists the faults of a run with their times, targets and durations. A first run draws them
//     from the seed and records them. A replay reads them from the plan.
//   - To heal the cluster is to undo every fault that can be undone, and to suspend injection. That happens
//     in a heal period, which is a pause in the faults, and at the end of the load phase.
//     Cluster.FaultsActive is false in both cases, and Cluster.FaultsEnded is set only in the second.
//   - The victim is the one machine on which faults may destroy durable data, so that other copies survive.
//     Only a run with Config.Ruin corrupts others too.
//   - The checkers (Cluster.Check) verify the run. They are told of faults that excuse a loss or a delay.
//   - The timeline is the optional record of a run from which reports are drawn. Cluster.Camera writes it.
package fault

import (
	"cmp"
	"math/rand/v2"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/sim/simnet"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// Clients is what the injector needs of the workloads.
type Clients interface {
	// CompletedSince reports whether every operation begun before an instant has ended.
	CompletedSince(clock.Instant) bool
	// Appends counts the acknowledged appends of the recorded workloads.
	Appends() int64
	// DescribePending says what the clients are waiting for.
	DescribePending() string
	// Repair takes the operator actions that the workloads' topics need to be available.
	Repair()
}

// Injector schedules the faults of a run. Each occurrence has its own random stream, so
// removing one from a plan does not change the others.
type Injector struct {
	// Injected lists the faults so far, as a plan needs them.
	Injected []plan.Fault
	// Calls counts, by machine and kind of fault, the file-system calls or packets under load at which that
	// fault could have been injected. It is valid after Stop.
	Calls [][swarm.FaultKinds]int64

	c         *cluster.Cluster
	clients   Clients
	drawn     map[swarm.Fault]uint64 // the number of occurrences of each kind so far
	requested []plan.Fault           // queued by Request, and not injected yet
	victim    *cluster.Machine       // the only machine that may lose durable data
	repairs   []repair               // the pending ends of lasting faults
	heals     int                    // calls of heal, each of which cancels the repeating faults

	pacer      pacer          // groups disruptive faults into bursts
	rolling    rollingRestart // the rolling restart in progress
	delayer    messageDelayer // delays single messages between nodes
	healing    healPeriod     // the latest pause in the faults
	technician technician     // the operator who makes manual repairs
}

// repair undoes a fault at an instant.
type repair struct {
	at   clock.Instant
	undo func()
}

// NewInjector returns an injector for a cluster that has not booted.
func NewInjector(c *cluster.Cluster, clients Clients) *Injector {
	in := &Injector{c: c, clients: clients, drawn: map[swarm.Fault]uint64{}}
	in.delayer.c, in.technician = c, technician{c: c, clients: clients}
	c.BeforePeerSend = in.delayer.beforeSend
	return in
}

// callback makes a function a kernel.Handler.
type callback func()

// Happen implements kernel.Handler.
func (f callback) Happen(kernel.What, uint64) { f() }

// after calls f after a delay, if faults are active then.
func (in *Injector) after(d time.Duration, f func()) {
	in.c.Kernel.After(d, callback(func() {
		if in.c.FaultsActive {
			f()
		}
	}), 0, 0)
}

// Start begins to inject the faults of a plan, or those drawn from its seed.
func (in *Injector) Start(p *plan.Plan) {
	c := in.c
	c.FaultsActive, c.LoadStart = true, c.Kernel.Now()
	in.victim = c.Machines[c.Kernel.Stream("victim").IntN(len(c.Machines))]
	if c.Config.Voters == 1 && in.victim.Index == 0 && len(c.Machines) > 1 {
		in.victim = c.Machines[1] // the first has the only copy of the metadata
	}
	in.Calls = make([][swarm.FaultKinds]int64, len(c.Machines))
	in.addCalls(-1) // Stop adds the final counters, which leaves the difference
	startGradual(c, in.victim)
	// A decided plan lists every fault. Otherwise each kind recurs at random intervals, and further faults
	// follow transitions such as elections.
	if p.Decided {
		for _, f := range p.Faults {
			in.after(f.At, func() { in.inject(f) })
		}
		return
	}
	in.pacer.start(in)
	aimAtTransitions(in)
	for kind := range swarm.Faults() {
		in.schedule(kind)
	}
}

// Stop ends all faults for the rest of the run.
func (in *Injector) Stop() {
	in.c.FaultsEnded, in.c.LoadEnd = true, in.c.Kernel.Now()
	in.addCalls(1)
	in.heal()
}

// Request queues faults from outside the plan, such as those that a user of the playground asks for. It
// must be called before every event. It schedules the oldest queued fault for the next nanosecond, but only
// if no other event is due by then. Each fault thus gets an instant of its own, so that a replay of the
// plan orders it the same way.
func (in *Injector) Request(faults []plan.Fault) {
	in.requested = append(in.requested, faults...)
	if k := in.c.Kernel; len(in.requested) > 0 && k.Now()+1 < k.Next() {
		in.after(1, func() {
			in.injectNext(in.requested[0])
			in.requested = in.requested[1:]
		})
	}
}

// stream returns the random stream of the nth occurrence of a kind of fault.
func (in *Injector) stream(kind swarm.Fault, n uint64) *rand.Rand {
	return in.c.Kernel.Stream("fault", uint64(kind), n)
}

// schedule draws the time of the next fault of a kind, if the run has that kind. When it is due, the fault is
// injected and the next one scheduled. During a heal period the fault is skipped instead, and the kind is
// scheduled again when the period ends. A disruptive fault may also be queued by the pacer, which then
// injects and reschedules it.
func (in *Injector) schedule(kind swarm.Fault) {
	every := cluster.Millis(in.c.Config.IntervalMillis(kind))
	if every == 0 {
		return
	}
	in.c.Kernel.After(kernel.Between(in.stream(kind, in.drawn[kind]), 0, 2*every), callback(func() {
		if !in.c.FaultsActive {
			in.healing.skipped = append(in.healing.skipped, kind)
			return
		}
		if !in.pacer.hold(kind) {
			in.injectNext(plan.Fault{Kind: kind})
			in.schedule(kind)
		}
	}), 0, 0)
}

// injectNext injects a fault as the next occurrence of its kind.
func (in *Injector) injectNext(p plan.Fault) {
	p.N = in.drawn[p.Kind]
	in.drawn[p.Kind]++
	in.inject(p)
}

// inject injects one fault, and records it in Injected, the trace and the timeline (Camera). The recorded
// entry has the actual time and target, and the fault's implementation adds the duration.
func (in *Injector) inject(p plan.Fault) {
	c, kind := in.c, kindOf(p.Kind)
	f := &occurrence{Injector: in, index: len(in.Injected), counter: kind.counter, rng: in.stream(p.Kind, p.N)}
	f.rng.Uint64() // schedule has used the first number
	f.m = in.target(p, f.rng)
	p.At = c.Kernel.Now().Sub(c.LoadStart)
	if !kind.clusterWide {
		// Record the target, and count the coverage point for its role if it is running.
		if p.On = int64(f.m.NodeID()); f.m.Node != nil {
			c.Reached[coveragePoint(p.Kind, roleOf(c, f.m))]++
		}
	}
	in.Injected = append(in.Injected, p)
	c.Kernel.Trace.Event("fault", p.Kind.String(), p.N, 0, 0)
	c.Camera.Fault(p.Kind.String(), p.N, kind.counter)
	// The plan may tie the fault to one file-system call or packet, rather than to this instant.
	if p.Call > 0 {
		injectAtCall(f)
		return
	}
	// Mark the target in the timeline. Link faults mark the ends of their links themselves.
	if !kind.clusterWide && !p.Kind.OfLinks() && kind.disturbs != noNode {
		c.Camera.Strikes(f.m.Index)
	}
	kind.inject(f)
	// Tell the checkers which nodes may be unreachable or slow while the fault lasts.
	switch d := f.planned().For; kind.disturbs {
	case allNodes:
		c.Disturb(d)
	case targetNode:
		f.m.DisturbedUntil = max(f.m.DisturbedUntil, c.Kernel.Now().Add(d))
	}
}

// target draws the machine of a fault, unless the plan names it. It draws a random machine in every case, so
// that the fault's later draws are the same in a replay.
func (in *Injector) target(p plan.Fault, rng *rand.Rand) *cluster.Machine {
	c := in.c
	m := c.Machines[rng.IntN(len(c.Machines))]
	switch {
	case p.On > 0:
		return c.Machines[p.On-1]
	// Faults that destroy data hit only the victim, so that other copies survive. A run with Config.Ruin
	// lets corruption hit any node, but still confines wipes, kinds with oneVictim and faults that alter
	// files to the victim. A run with OneWrongClock confines wall-clock steps to it too.
	case p.Kind == swarm.Wipe, kindOf(p.Kind).oneVictim, p.Kind.AltersFiles(), p.Kind.Destroys() && c.Config.Ruin == 0, p.Kind == swarm.WallStep && c.Config.Cleanup.OneWrongClock > 0:
		return in.victim
	case p.Kind == swarm.ReadError && c.Config.AltersFiles(): // it makes a log count as corrupt
		return in.victim
	case p.Kind == swarm.Isolate:
		return cmp.Or(anyLeader(c, c.Kernel.Stream("leader", p.N)), m)
	}
	return m
}

// heal suspends injection and undoes every fault that can be undone.
func (in *Injector) heal() {
	c := in.c
	c.FaultsActive = false
	for _, m := range c.Machines {
		m.Heal()
	}
	c.Net.Heal()
	in.repairs, in.rolling.active, in.delayer.delay = nil, false, 0
	in.heals++
	in.pacer.endsAt = c.Kernel.Now()
	c.Kernel.Trace.Event("world", "healed", 0, 0, 0)
	c.Camera.Calm()
}

// AddCounts adds how often the disks and the network have failed a call.
func (in *Injector) AddCounts(counts map[string]int64) {
	for _, m := range in.c.Machines {
		for _, disk := range m.Disks {
			for kind := range simdisk.Faults {
				if n := disk.Hits(kind); n > 0 {
					counts["disk: "+kind.String()] += n
				}
			}
		}
	}
	for kind := simnet.Split; kind <= simnet.LostResponse; kind++ {
		if n := in.c.Net.Hits(kind); n > 0 {
			counts["net: "+kind.String()] = n
		}
	}
}
