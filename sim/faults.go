package sim

import (
	"math/rand/v2"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/sim/simnet"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// faults is the schedule of what goes wrong. Each occurrence of each kind has a
// stream of its own, so one can be left out without changing any other.
type faults struct {
	w      *World
	on     bool // they can strike
	over   bool // they never will again
	since  clock.Instant
	count  [swarm.FaultKinds]uint64 // that were drawn
	struck []plan.Fault
	calls  [][swarm.FaultKinds]int64 // see Result.Calls

	victim  int // the machine whose disk loses what was durable
	lasting []lasting
	beating []beating // those that are over stay, so that each keeps its number
	rolling int       // the machine that is to be restarted next; none if negative
	// rollings names the random numbers of a rolling restart.
	rollings uint64
	late     late

	resting int           // the respite that there is or was last, of those that struck
	rested  clock.Instant // since when
	missed  []swarm.Fault // were to strike meanwhile
	away    *machine      // after it; may be nil
	leaving *machine      // it is over, and this one is to be away now; may be nil

	visit func(clock.Instant) []plan.Fault // see Options.Visit
	asked []plan.Fault                     // by a visitor, and have not struck
}

// lasting is what is to be repaired.
type lasting struct {
	until  clock.Instant
	repair func()
}

// beating is what happens again and again for a while.
type beating struct {
	until clock.Instant
	beat  func() time.Duration // how long it is until the next
}

const (
	whatFault   kernel.What = iota
	whatPlanned             // a fault that was decided on
	whatAsked               // a fault that a visitor wants
	whatRepair
	whatRoll
	whatBeat
	whatRested
)

func (f *faults) begin(w *World) {
	f.w, f.on, f.rolling, f.since = w, true, -1, w.k.Now()
	f.victim = w.k.Stream("victim").IntN(len(w.machines))
	if w.cfg.Voters == 1 && f.victim == 0 && len(w.machines) > 1 {
		f.victim = 1 // the metadata are on one disk only
	}
	f.calls = make([][swarm.FaultKinds]int64, len(w.machines))
	f.reckon(-1)
	if w.plan.Decided {
		for i, p := range w.plan.Faults {
			w.k.After(p.At, f, whatPlanned, uint64(i))
		}
		return
	}
	for kind := range swarm.FaultKinds {
		f.schedule(kind)
	}
}

// stream is the random numbers of one occurrence of a kind.
func (f *faults) stream(kind swarm.Fault, n uint64) *rand.Rand {
	return f.w.k.Stream("fault", uint64(kind), n)
}

// schedule draws when the next of a kind strikes.
func (f *faults) schedule(kind swarm.Fault) {
	every := time.Duration(f.w.cfg.Faults[kind]) * time.Millisecond
	if every > 0 {
		f.w.k.After(kernel.Between(f.stream(kind, f.count[kind]), 0, 2*every), f, whatFault, uint64(kind))
	}
}

// end stops all faults for good, and repairs what can be repaired.
func (f *faults) end() {
	f.over = true
	f.reckon(1)
	f.heal()
}

// heal stops all faults and repairs what can be repaired.
func (f *faults) heal() {
	f.on = false
	w := f.w
	for _, m := range w.machines {
		m.disk.Calm()
		m.disk.SetCapacity(-1)
		m.slowUntil, m.hungUntil, m.wallOffset = 0, 0, 0
		if m.ppm != 0 {
			m.drift(0)
		}
		if m.paused() {
			m.pausedUntil = w.k.Now()
			m.after(0, whatResume, 0)
		}
	}
	w.net.Heal()
	f.lasting, f.rolling, f.late.by = nil, -1, 0
	for i := range f.beating {
		f.beating[i].until = 0
	}
	w.k.Trace.Event("world", "healed", 0, 0, 0)
	w.camera.Calm()
}

// Happen is for the kernel.
func (f *faults) Happen(what kernel.What, arg uint64) {
	switch {
	case what == whatRested:
		f.rest()
		return
	case !f.on && what == whatFault:
		f.missed = append(f.missed, swarm.Fault(arg))
		return
	case !f.on:
		return
	}
	switch what {
	case whatRepair:
		f.repair()
	case whatRoll:
		f.roll()
	case whatBeat:
		f.beat(int(arg))
	case whatPlanned:
		f.happen(f.w.plan.Faults[arg])
	case whatAsked:
		f.next(f.asked[0])
		f.asked = f.asked[1:]
	case whatFault:
		kind := swarm.Fault(arg)
		f.next(plan.Fault{Kind: kind})
		f.schedule(kind)
	}
}

// visited lets a visitor ask for faults. Each strikes at an instant of its own, so that it comes
// in the same place when the plan is repeated. It is never a reason to stop.
func (f *faults) visited() bool {
	if f.visit == nil {
		return false
	}
	k := f.w.k
	f.asked = append(f.asked, f.visit(k.Next())...)
	if soon := k.Now() + 1; len(f.asked) > 0 && soon < k.Next() {
		k.At(soon, f, whatAsked, 0)
	}
	return false
}

// next lets the next fault of a kind strike.
func (f *faults) next(p plan.Fault) {
	p.N = f.count[p.Kind]
	f.count[p.Kind]++
	f.happen(p)
}

// happen lets a fault strike.
func (f *faults) happen(p plan.Fault) {
	rng := f.stream(p.Kind, p.N)
	rng.Uint64() // the gap is drawn from it
	m := f.pick(p, rng)
	p.At = f.w.k.Now().Sub(f.since)
	if !widespread(p.Kind) {
		p.On = int64(m.nodeID())
	}
	f.struck = append(f.struck, p)
	if !widespread(p.Kind) && m.node != nil {
		f.w.reached[strikeMark(p.Kind, f.station(m))]++
	}
	f.w.k.Trace.Event("fault", p.Kind.String(), p.N, 0, 0)
	f.w.camera.Fault(p.Kind.String(), p.N, happened[p.Kind])
	if p.Call > 0 {
		f.await(p, m, rng)
		return
	}
	f.strike(p.Kind, m, rng)
}

// await lets a fault strike at a certain call.
func (f *faults) await(p plan.Fault, m *machine, rng *rand.Rand) {
	switch disk := m.disk; p.Kind {
	case swarm.Power:
		disk.SetFuse(p.Call-1, rng.Uint64())
		m.lot = uint64(p.Call)<<16 + p.N
	case swarm.SyncError:
		disk.FailSync(p.Call, rng.Uint64(), rng.IntN(2) == 0)
	case swarm.SyncFull:
		disk.FillSync(p.Call, rng.Uint64())
	case swarm.DiskFull:
		m.wasFull = true
		disk.FillAt(p.Call)
	case swarm.ReadError:
		disk.FailRead(p.Call)
	case swarm.WriteError:
		disk.FailWrite(p.Call, rng.Uint64())
	case swarm.Reset:
		f.w.net.ResetAt(p.Call)
	}
}

// reckon adds the calls so far, or takes them off.
func (f *faults) reckon(sign int64) {
	for i, m := range f.w.machines {
		for kind := range swarm.FaultKinds {
			f.calls[i][kind] += sign * f.callsOf(kind, m)
		}
	}
}

// callsOf is how many calls there have been so far at which a fault could have struck a node.
func (f *faults) callsOf(kind swarm.Fault, m *machine) int64 {
	switch calls := m.disk.Stats(); kind {
	case swarm.Power:
		return calls.Calls
	case swarm.SyncError, swarm.SyncFull:
		return calls.Syncs
	case swarm.ReadError:
		return calls.Reads
	case swarm.WriteError, swarm.DiskFull:
		return calls.Writes
	case swarm.Reset:
		if m.id == 0 { // that it is on a node means nothing
			return f.w.net.Delivered()
		}
	}
	return 0
}

// pick draws the machine that is struck, unless it was decided on.
func (f *faults) pick(p plan.Fault, rng *rand.Rand) *machine {
	m := f.w.machines[rng.IntN(len(f.w.machines))]
	switch {
	case p.On > 0:
		return f.w.machines[p.On-1]
	case p.Kind == swarm.Wipe, p.Kind.Destroys() && f.w.cfg.Ruin == 0, p.Kind == swarm.WallStep && f.w.cfg.Cleanup.OneWrongClock > 0:
		return f.w.machines[f.victim]
	case p.Kind == swarm.Isolate:
		return f.leader(m, f.w.k.Stream("leader", p.N))
	}
	return m
}

// widespread says whether a fault strikes more than one node.
func widespread(kind swarm.Fault) bool {
	switch kind {
	case swarm.Partition, swarm.Bridge, swarm.Rolling, swarm.Blackout, swarm.KillAll, swarm.Respite, swarm.Late:
		return true
	}
	return false
}

// lasts is how long the fault that strikes now lasts: d, unless it was decided on.
func (f *faults) lasts(d time.Duration) time.Duration {
	p := &f.struck[len(f.struck)-1]
	if p.For == 0 {
		p.For = d
	}
	return p.For
}

// strike lets a fault happen to a machine, or to all.
func (f *faults) strike(kind swarm.Fault, m *machine, rng *rand.Rand) {
	switch kind {
	case swarm.Respite:
		f.respite(nil)
		return
	case swarm.Absence:
		f.respite(m)
		return
	}
	f.show(kind, m)
	_ = f.strikeProcess(kind, m, rng) || f.strikeDisk(kind, m, rng) || f.strikeNetwork(kind, m, rng)
	f.trouble(kind, m)
}

// until is when the fault that strikes now ends: after d, unless it was decided on.
func (f *faults) until(d time.Duration) clock.Instant {
	at := f.w.k.Now().Add(f.lasts(d))
	f.w.camera.Lasts(at)
	return at
}

// last has something repaired at a later instant, if faults have not ended before.
func (f *faults) last(until clock.Instant, repair func()) {
	f.lasting = append(f.lasting, lasting{until, repair})
	f.w.k.At(until, f, whatRepair, 0)
}

// repair ends what has lasted long enough.
func (f *faults) repair() {
	now := f.w.k.Now()
	left := f.lasting[:0]
	for _, l := range f.lasting {
		if l.until > now {
			left = append(left, l)
			continue
		}
		l.repair()
	}
	f.lasting = left
}

// repeat lets something happen now, and again until an instant.
func (f *faults) repeat(until clock.Instant, beat func() time.Duration) {
	f.beating = append(f.beating, beating{until, beat})
	f.beat(len(f.beating) - 1)
}

func (f *faults) beat(i int) {
	if b := f.beating[i]; f.w.k.Now() <= b.until {
		f.w.k.After(b.beat(), f, whatBeat, uint64(i))
	}
}

// happened is the name in the tally of what each kind leads to.
var happened = [swarm.FaultKinds]string{
	swarm.Kill: "kill", swarm.Power: "power cut", swarm.Restart: "restart",
	swarm.SyncError: "disk: sync error", swarm.ReadError: "disk: read error", swarm.WriteError: "disk: write error",
	swarm.DiskFull: "disk: no space", swarm.SlowDisk: "slow disk", swarm.BitRot: "disk: bit flip", swarm.BadSector: "broken sector",
	swarm.Reset: "net: connection reset", swarm.HalfOpen: "net: half-open link", swarm.Cut: "net: cut link",
	swarm.SlowLink: "net: slow link", swarm.LostReply: "net: lost response", swarm.Pause: "pause", swarm.WallStep: "wall clock step",
	swarm.Isolate: "leader isolated", swarm.Partition: "nodes in two parts", swarm.Bridge: "nodes with a bridge",
	swarm.OneWay: "node deaf to another", swarm.PeerReset: "connection between nodes reset", swarm.SlowPeer: "slow link between nodes",
	swarm.Rolling: "rolling restart", swarm.LongPause: "pause longer than a session", swarm.Drift: "clock drifts",
	swarm.Wipe: "disk wiped", swarm.Beyond: "clock beyond the bound",
	swarm.Blackout: "power cut everywhere", swarm.KillAll: "kill everywhere", swarm.KillAgain: "kill soon after a kill",
	swarm.Throttle: "process throttled", swarm.Suspend: "machine suspended", swarm.HungDisk: "disk hangs",
	swarm.SyncFull: "disk: full at a sync", swarm.NameError: "disk: name error", swarm.ReadOnly: "disk: read-only",
	swarm.NoFiles: "disk: too many files", swarm.LostWrite: "disk: lost write", swarm.StrayWrite: "disk: stray write",
	swarm.BlackHole: "net: large packets swallowed", swarm.NarrowLink: "net: narrow link", swarm.Flap: "net: link comes and goes",
	swarm.Refuse: "net: node refuses connections", swarm.ResetAll: "net: all connections of a node reset",
	swarm.Respite: "respite", swarm.Late: "net: message late", swarm.Absence: "one node away, and nothing else wrong",
}

// Happened is the name in Result.Faults of a kind of fault that has struck.
func Happened(kind swarm.Fault) string { return happened[kind] }

// tally is how often each fault has really happened.
func (f *faults) tally() map[string]int64 {
	w := f.w
	out := map[string]int64{}
	for name, n := range w.counts { //pawl:unordered copied into a map
		out[name] = n
	}
	for _, m := range w.machines {
		for kind := range simdisk.Faults {
			if n := m.disk.Hits(kind); n > 0 {
				out["disk: "+kind.String()] += n
			}
		}
	}
	for kind := simnet.Split; kind <= simnet.LostResponse; kind++ {
		if n := w.net.Hits(kind); n > 0 {
			out["net: "+kind.String()] = n
		}
	}
	return out
}
