package cluster

// This file is the event loop of a simulated process. It dispatches timers and network events to the
// node, holds them while the process is paused, and runs the checks after each step.

import (
	"errors"
	"fmt"
	"runtime/debug" //pawl:allow runtime the stack of a panic, for the trace's text only
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/film"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simnet"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// The timers of a machine. The low half of a timer's argument is the machine's
// Generation, and the high half is a parameter.
const (
	whatBoot kernel.What = iota
	whatRunQueue
	whatSync
	whatFinish
	whatResults
	whatRead
	whatReadDone
	whatWake
	whatServe
	whatServerTimer
	whatResume
	whatPeerTimer
	whatPeerEvents
	whatWebhookResponse
	whatDiskRepair
)

type timer struct {
	what kernel.What
	arg  uint64
}

// after sets a timer with the parameter n. The timer is ignored if a process starts or ends before it
// fires.
func (m *Machine) after(d time.Duration, what kernel.What, n uint64) {
	m.cluster.Kernel.After(d, m, what, n<<32|m.Generation)
}

// Happen implements kernel.Handler.
func (m *Machine) Happen(what kernel.What, arg uint64) {
	switch generation := arg & (1<<32 - 1); {
	case generation != m.Generation: // set for an earlier process
	case what == whatBoot:
		m.boot()
	case what == whatResume:
		m.resume()
	case m.Node == nil: // no process runs
	case m.Paused():
		m.heldTimers = append(m.heldTimers, timer{what, arg})
	default:
		m.fire(what, arg>>32)
	}
}

// fire handles a timer of the running process. n is the parameter that was passed to after: the id of a
// queue, a commit group, a read, a connection or a peer link.
func (m *Machine) fire(what kernel.What, n uint64) {
	switch what {
	case whatRunQueue:
		m.io.runQueue(m.io.queue(n))
	case whatSync:
		m.io.syncCommit(n)
	case whatFinish:
		m.io.finishCommit(m.io.queue(n))
	case whatResults:
		m.io.deliver(m.io.queue(n))
	case whatRead:
		m.io.runRead()
	case whatReadDone:
		m.io.deliverRead(n)
	case whatWake:
		// Timers cannot be cancelled, so one that a later m.wakeAt has replaced is ignored here.
		if m.wakeAt <= m.cluster.Kernel.Now() {
			m.wake()
		}
	case whatServe:
		m.server.serve(simnet.ConnID(n))
	case whatServerTimer:
		m.server.expire()
	case whatPeerTimer:
		m.peers.links[n].expire()
	case whatPeerEvents:
		m.peers.events()
	case whatDiskRepair:
		m.restartForDisks()
	case whatWebhookResponse:
		m.webhookResponded()
	}
}

// arrival is a network event for a process.
type arrival struct {
	to   interface{ handle(arrival) }
	conn simnet.ConnID
	kind arrivalKind
	why  simnet.Reason
	data []byte
}

type arrivalKind uint8

const (
	opened arrivalKind = iota
	received
	closed
)

// arrive handles a network event. It holds the event while the process is paused, and also while earlier
// events are still held, to keep their order.
func (m *Machine) arrive(a arrival) {
	if m.Paused() || len(m.heldArrivals) > 0 {
		m.heldArrivals = append(m.heldArrivals, a)
		return
	}
	a.to.handle(a)
}

// Paused reports whether the process is paused.
func (m *Machine) Paused() bool { return m.PausedUntil > m.cluster.Kernel.Now() }

// Pause keeps the process from running until an instant. Its clocks go on.
func (m *Machine) Pause(until clock.Instant) {
	m.PausedAt, m.PausedUntil = m.cluster.Kernel.Now(), until
	m.cluster.Camera.Process(m.Index, film.Paused, "")
	m.after(until.Sub(m.PausedAt), whatResume, 0)
}

// resume handles what a pause held back. Half of the time the node's timers fire before
// it reads its connections.
func (m *Machine) resume() {
	if m.Paused() {
		return
	}
	k := m.cluster.Kernel
	for _, t := range m.heldTimers {
		k.After(0, m, t.what, t.arg)
	}
	m.heldTimers = nil
	if m.Node != nil && m.wakeAt <= k.Now() && k.Stream("resume", uint64(m.Index), uint64(k.Now())).IntN(2) == 0 {
		m.wake()
	}
	held := m.heldArrivals
	m.heldArrivals = nil
	for _, a := range held {
		if m.Node == nil {
			return
		}
		a.to.handle(a)
	}
}

// maxWakes bounds how often a node may ask to be woken at one instant.
const maxWakes = 1000

func (m *Machine) wake() {
	m.wakeAt = clock.Never
	if now := m.cluster.Kernel.Now(); now != m.lastWake {
		m.lastWake, m.wakes = now, 0
	}
	if m.wakes++; m.wakes > maxWakes {
		m.cluster.Check.Violate("nodes do not spin", "%s asked for an immediate wake-up %d times in a row", m.Name, m.wakes)
		return
	}
	m.step(broker.Wake{})
}

// Offer gives the node an event unless its process is paused or down.
func (m *Machine) Offer(ev broker.Event) {
	if !m.Paused() {
		m.step(ev)
	}
}

// step gives the node an event and checks it afterwards. The checker, the taps and the timeline (Camera) see
// the event first. The process may have ended when step returns.
func (m *Machine) step(ev broker.Event) {
	if m.Node == nil {
		return
	}
	c := m.cluster
	traceEvent(&c.Kernel.Trace, m.Name, ev)
	if done, ok := ev.(broker.JobDone); ok {
		m.jobDone(&done.Result)
		c.Check.Done(m.Index, done.Result)
	}
	for _, tap := range c.Taps {
		tap.Stepping(m, ev)
	}
	c.Camera.Step(m.Index, ev)
	m.repliedToClient = false
	m.guard(func() { m.Node.Step(ev) })
	if m.Node != nil {
		c.Camera.Stepped(m.Index, m.Node)
	}
	m.afterStep()
	c.inspect(m, ev)
}

// jobDone updates the state of a disk from the result of a job. A fatal error on any disk but the first
// takes only that directory offline: an injected fault must explain it, and a restart is scheduled to bring
// it back.
func (m *Machine) jobDone(r *job.Result) {
	d := &m.drives[r.Dir]
	if _, ok := r.Job.(job.Close); ok {
		d.closed = r.Err == nil // otherwise there is no clean-shutdown marker
	}
	if r.Dir > 0 && r.Fatal() && !d.failed {
		d.failed, d.syncFailedAt = true, 0
		m.checkDiskFailure(r.Dir, fmt.Errorf("disk: %v: %w", r.Job, r.Err))
		m.scheduleDiskRepair()
	}
}

// syncFailureLimit bounds how long a node keeps using a disk after a failed sync.
const syncFailureLimit = time.Second

// afterStep ends the process if the node has stopped. Otherwise it checks that the node has given up any
// disk whose sync failed, notes a completed start, and sets the timer for the node's next wake-up.
func (m *Machine) afterStep() {
	if m.Node == nil {
		return
	}
	if m.exiting {
		m.exit(m.exitReason)
		return
	}
	c := m.cluster
	for dir := range m.drives {
		// The limit runs from the failed sync, or from the end of a fault that delays the node's reaction.
		if at := m.drives[dir].syncFailedAt; at > 0 && c.Kernel.Now().Sub(max(at, m.DiskHungUntil, m.DiskSlowUntil, m.PausedUntil)) > syncFailureLimit {
			c.Check.Violate("a node whose sync failed stops", "%s still uses disk %d after %v", m.Name, dir, syncFailureLimit)
		}
	}
	if m.Serving() {
		m.failedStarts = 0
		// Record how many file-system calls the recovery from the last power cut took.
		if m.recoveringFrom > 0 {
			c.PowerCuts[m.recoveringFrom-1].Calls = m.Disk.Stats().Calls - m.callsAtPowerCut
			m.recoveringFrom = 0
		}
	}
	// NextWake is a reading of the node's own clock, which m.clock.due converts to simulated time.
	if at := m.Node.NextWake(); at != clock.Never {
		if due := max(m.clock.due(at), c.Kernel.Now()); due < m.wakeAt {
			m.wakeAt = due
			c.Kernel.At(due, m, whatWake, m.Generation)
		}
	}
}

// guard runs production code. A panic becomes a violation and ends the process.
func (m *Machine) guard(f func()) {
	defer func() {
		v := recover() //pawl:allow recover this is the host: it ends the run
		if v == nil {
			return
		}
		name, text := "no panic", fmt.Sprint(v)
		var failure *assert.Failure
		if err, ok := v.(error); ok && errors.As(err, &failure) {
			name, text = "assertion", failure.What
		}
		if t := &m.cluster.Kernel.Trace; t.Wanted() {
			t.Say(m.Name, text+"\n"+string(debug.Stack()))
		}
		m.cluster.Check.Violate(name, "%s", text)
		m.Node = nil
	}()
	f()
}
