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
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/internal/timeline"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simnet"
	"github.com/pawlbroker/pawl/storage/job"
)

// The timers of a machine. The low half of a timer's argument is the machine's Generation, which increases whenever a
// process starts or ends on it. The high half is a parameter.
const (
	timerBoot kernel.EventType = iota
	timerRunQueue
	timerSyncCommit
	timerFinishCommit
	timerDeliverResults
	timerRunRead
	timerDeliverRead
	timerWake
	timerServe
	timerServerDeadline
	timerResume
	timerPeerDeadline
	timerPeerEvents
	timerWebhookResponse
	timerDiskRepair
	timerRunObjectTask
	timerDeliverObjectResult
	timerResumeQueue
)

// heldTimer is a timer that fired while the process was paused.
type heldTimer struct {
	what kernel.EventType
	arg  uint64
}

// setTimer sets a timer with a parameter. The timer is ignored if a process starts or ends before it
// fires.
func (m *Machine) setTimer(d time.Duration, what kernel.EventType, param uint64) {
	m.cluster.Kernel.After(d, m, what, param<<32|m.Generation)
}

// HandleEvent implements kernel.Handler.
func (m *Machine) HandleEvent(what kernel.EventType, arg uint64) {
	generation := arg & (1<<32 - 1)
	switch {
	case generation != m.Generation: // set for an earlier process
	case what == timerBoot:
		m.boot()
	case what == timerResume:
		m.resume()
	case m.Node == nil: // no process runs
	case m.Paused():
		m.heldTimers = append(m.heldTimers, heldTimer{what, arg})
	default:
		m.handleTimer(what, arg>>32)
	}
}

// handleTimer handles a timer of the running process. param is what was passed to setTimer: the id of a
// queue, a commit group, a read, an object store task, a connection or a peer link.
func (m *Machine) handleTimer(what kernel.EventType, param uint64) {
	switch what {
	case timerRunQueue:
		m.io.runQueue(m.io.queue(param))
	case timerResumeQueue:
		m.io.resumeQueue(m.io.queue(param))
	case timerSyncCommit:
		m.io.syncCommit(param)
	case timerFinishCommit:
		m.io.finishCommit(m.io.queue(param))
	case timerDeliverResults:
		m.io.deliver(m.io.queue(param))
	case timerRunRead:
		m.io.runRead()
	case timerDeliverRead:
		m.io.deliverRead(param)
	case timerRunObjectTask:
		m.objects.run(objstore.TaskID(param))
	case timerDeliverObjectResult:
		m.objects.deliver(objstore.TaskID(param))
	case timerWake:
		// Timers cannot be cancelled, so one that a later m.wakeAt has replaced is ignored here.
		if m.wakeAt <= m.cluster.Kernel.Now() {
			m.wake()
		}
	case timerServe:
		m.server.serve(simnet.ConnID(param))
	case timerServerDeadline:
		m.server.handleTimer()
	case timerPeerDeadline:
		m.peers.links[param].handleTimer()
	case timerPeerEvents:
		m.peers.deliverPending()
	case timerDiskRepair:
		if m.volumeHidden {
			m.restartWithJournalVolume()
		} else {
			m.restartForDisks()
		}
	case timerWebhookResponse:
		m.webhookResponded()
	}
}

// netEvent is a network event for a process.
type netEvent struct {
	handler interface{ handle(netEvent) }
	conn    simnet.ConnID
	kind    netEventKind
	reason  simnet.Reason
	data    []byte
}

type netEventKind uint8

const (
	connOpened netEventKind = iota
	connReceived
	connClosed
)

// handleNetEvent handles a network event. It holds the event while the process is paused, and also while earlier
// events are still held, to keep their order.
func (m *Machine) handleNetEvent(event netEvent) {
	if m.Paused() || len(m.heldNetEvents) > 0 {
		m.heldNetEvents = append(m.heldNetEvents, event)
		return
	}
	event.handler.handle(event)
}

// Paused reports whether the process is paused.
func (m *Machine) Paused() bool { return m.PausedUntil > m.cluster.Kernel.Now() }

// Pause keeps the process from running until an instant. Its clocks go on.
func (m *Machine) Pause(until clock.Instant) {
	m.PausedAt = m.cluster.Kernel.Now()
	m.PausedUntil = until
	m.cluster.Recorder.Process(m.Index, timeline.Paused, "")
	m.setTimer(until.Sub(m.PausedAt), timerResume, 0)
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
	wakeIsDue := m.Node != nil && m.wakeAt <= k.Now()
	if wakeIsDue && k.Stream("resume", uint64(m.Index), uint64(k.Now())).IntN(2) == 0 {
		m.wake()
	}
	held := m.heldNetEvents
	m.heldNetEvents = nil
	for _, event := range held {
		if m.Node == nil {
			return
		}
		event.handler.handle(event)
	}
}

// maxWakeupsPerInstant bounds how often a node may ask to be woken at one instant.
const maxWakeupsPerInstant = 1000

func (m *Machine) wake() {
	m.wakeAt = clock.Never
	if now := m.cluster.Kernel.Now(); now != m.lastWake {
		m.lastWake = now
		m.wakeups = 0
	}
	m.wakeups++
	if m.wakeups > maxWakeupsPerInstant {
		m.cluster.Check.Violate("nodes do not spin", "%s asked for an immediate wake-up %d times in a row", m.Name, m.wakeups)
		return
	}
	m.step(broker.Wake{})
}

// StepIfRunning gives the node an event unless its process is paused or down.
func (m *Machine) StepIfRunning(ev broker.Event) {
	if !m.Paused() {
		m.step(ev)
	}
}

// step gives the node an event and checks it afterwards. The checker, the taps (observers of every node's input) and
// the timeline recorder see the event first. The process may have ended when step returns.
func (m *Machine) step(ev broker.Event) {
	if m.Node == nil {
		return
	}
	c := m.cluster
	traceEvent(&c.Kernel.Trace, m.Name, ev)
	if done, ok := ev.(broker.JobDone); ok {
		m.jobDone(&done.Result)
		if !c.Unmodelled {
			c.Check.JobDone(m.Index, done.Result)
		}
	}
	if !c.Unmodelled {
		c.decisions.Stepping(m.Index, ev)
	}
	for _, tap := range c.Taps {
		tap.Stepping(m, ev)
	}
	c.Recorder.Step(m.Index, ev)
	m.repliedToClient = false
	m.cluster.Clocks.beforeStep(m)
	m.runCatchingPanics(func() { m.Node.Step(ev) })
	if m.Node != nil {
		c.Recorder.Stepped(m.Index, m.Node)
	}
	m.afterStep()
	c.checkAfterStep(m, ev)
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
		d.failed = true
		d.syncFailedAt = 0
		m.checkDiskFailure(r.Dir, fmt.Errorf("disk: %v: %w", r.Job, r.Err))
		m.cluster.Exempt.Grant(exempt.FailedDisk, exempt.Node(m.NodeID()))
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
		failedAt := m.drives[dir].syncFailedAt
		// The limit runs from the failed sync, or from the end of a fault that delays the node's reaction.
		limitStart := max(failedAt, m.DiskHungUntil, m.DiskSlowUntil, m.PausedUntil)
		if failedAt > 0 && c.Kernel.Now().Sub(limitStart) > syncFailureLimit {
			c.Check.Violate("a node whose sync failed stops", "%s still uses disk %d after %v", m.Name, dir, syncFailureLimit)
		}
	}
	if m.Serving() {
		m.failedStarts = 0
		// Record how many file-system calls the recovery from the last power cut took. recoveringFrom is that cut's
		// index plus one, or 0 if the machine is not recovering from one.
		if m.recoveringFrom > 0 {
			c.PowerCuts[m.recoveringFrom-1].Calls = m.Disk.Stats().Calls - m.callsAtPowerCut
			m.recoveringFrom = 0
		}
	}
	// NextWake is a reading of the node's own clock, which must be converted to simulated time.
	if at := m.Node.NextWake(); at != clock.Never {
		due := max(m.clock.simulatedTimeOf(at), c.Kernel.Now())
		if due < m.TimersLateUntil {
			due = min(due.Add(m.TimerDelay), m.TimersLateUntil)
		}
		if due < m.wakeAt {
			m.wakeAt = due
			c.Kernel.At(due, m, timerWake, m.Generation)
		}
	}
}

// runCatchingPanics runs production code. A panic becomes a violation and ends the process.
func (m *Machine) runCatchingPanics(f func()) {
	outer := m.cluster.Running
	m.cluster.Running = m
	defer func() {
		m.cluster.Running = outer
		panicValue := recover() //pawl:allow recover this is the host: it ends the run
		if panicValue == nil {
			return
		}
		check, text := "no panic", fmt.Sprint(panicValue)
		var failure *assert.Failure
		if err, ok := panicValue.(error); ok && errors.As(err, &failure) {
			check, text = "assertion", failure.What
		}
		if t := &m.cluster.Kernel.Trace; t.Printing() {
			t.Line(m.Name, text+"\n"+string(debug.Stack()))
		}
		m.cluster.Check.Violate(check, "%s", text)
		m.Node = nil
	}()
	f()
}
