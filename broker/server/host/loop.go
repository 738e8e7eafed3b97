package host

// The event loop works in rounds. A round passes a batch of events to the node, and then flushes the node's output.
//
// At most one goroutine owns the loop at a time, and only the owner may touch the node. The owner is usually the loop's
// own goroutine. But waking that goroutine costs more than handling a small request, so a goroutine that has an event
// for an idle node may borrow the loop, and run that round itself.

import (
	"runtime"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/job"
)

// loop is the event loop's goroutine. It returns once the node has stopped or a goroutine of the host has panicked.
func (h *Host) loop(newNode func(broker.Env) Node) {
	defer h.recoverCrash("loop")
	defer h.inbox.close()
	defer h.timer.Stop()
	h.clock.refresh()
	h.node = newNode(h.env())
	h.flush()
	var events []broker.Event
	for !h.ended() {
		if h.release() {
			h.awaitWork()
		}
		events = h.inbox.take(events)
		h.round(events)
		clear(events)
	}
}

func (h *Host) ended() bool { return h.stopped || h.crashError() != nil }

// awaitWork blocks the loop's own goroutine until there is work and it owns the loop again.
func (h *Host) awaitWork() {
	select {
	case <-h.inbox.wake:
		// The scheduler runs a woken goroutine next, so the loop would take the events of one connection at a time. Letting
		// the other runnable readers post first spreads the cost of a round, and of its cold caches, over more events.
		runtime.Gosched()
	case <-h.timer.C:
		h.inbox.interrupt()
		<-h.inbox.wake
		h.timerAt = clock.Never
	}
}

// Deliver is like Post, but if it can borrow the idle loop, the node handles the events on the calling goroutine before
// Deliver returns. The caller must be able to spare the time of one round, and hold no lock that the node's Env needs.
func (h *Host) Deliver(events ...broker.Event) {
	if !h.inbox.borrow(len(events)) {
		h.inbox.post(events)
	} else if released := h.borrowedRound(events); !released {
		h.inbox.wake <- struct{}{}
	}
}

// borrowedRound runs one round on a goroutine that has borrowed the loop, and reports whether it has left the loop idle.
// If not, the caller must pass the loop to its own goroutine.
func (h *Host) borrowedRound(events []broker.Event) (released bool) {
	defer h.recoverCrash("loop")
	h.round(events)
	return !h.ended() && h.release()
}

// round steps the node through events and its due timers, and flushes its output. The node sees a cached time, which
// clock.refresh updates from the system clock and returns.
func (h *Host) round(events []broker.Event) {
	if h.ended() {
		return
	}
	if h.idleSince != 0 {
		h.idleTime += h.clock.refresh().Sub(h.idleSince)
		h.idleSince = 0
	}
	if h.steps.trace = h.steps.tracer.Load(); h.steps.trace != nil {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
	}
	h.stepAll(events)
	now := h.clock.refresh()
	if !h.stopped && h.node.NextWake() <= now {
		h.steps.begin(broker.Wake{}, now)
		h.node.Step(broker.Wake{})
		now = h.clock.read()
	}
	h.steps.begin(nil, now)
	if publisher, ok := h.node.(Publisher); ok {
		publisher.Publish()
	}
	h.flush()
	h.steps.end(h.clock.read())
}

// release sets the node's next timer and makes the loop idle. It reports false if another round is due instead.
func (h *Host) release() bool {
	if h.inbox.hasWork() {
		return false
	}
	now, next := h.clock.refresh(), h.node.NextWake()
	if next <= now {
		return false
	}
	// Setting a timer may wake another thread, so the timer is only ever moved earlier. An outdated timer causes an empty round.
	if next < h.timerAt {
		h.timerAt = next
		h.timer.Reset(next.Sub(now))
	}
	h.idleSince = now
	return h.inbox.release()
}

// stepAll passes events to the node until it stops.
func (h *Host) stepAll(events []broker.Event) {
	shared := 0 // how many more quick events may share the last reading of the clock
	for _, ev := range events {
		if h.stopped {
			return
		}
		if quick := isQuick(ev); quick && shared > 0 {
			shared--
		} else {
			h.steps.begin(ev, h.clock.refresh())
			shared = 0
			if quick {
				shared = maxSharedReadings
			}
		}
		if inspect, ok := ev.(inspection); ok { // posted by Inspect or Pause, and not for the node
			inspect.run()
		} else {
			h.node.Step(ev)
		}
	}
}

// maxSharedReadings bounds how many quick events follow one reading of the clock. That reading is still later than
// the arrival of each of those events, because a round's events have all arrived before it begins.
const maxSharedReadings = 256

// isQuick reports whether an event is a Produce request or the result of an append or a read, which take about a microsecond.
func isQuick(ev broker.Event) bool {
	switch ev := ev.(type) {
	case broker.Request:
		_, isProduce := ev.Body.(*kmsg.ProduceRequest)
		return isProduce
	case broker.JobDone:
		switch ev.Job.(type) {
		case job.Append, job.Read:
			return true
		}
	}
	return false
}

// flush queues the jobs and sends the responses of the steps since its last call. The jobs of
// a stopped node are not run.
func (h *Host) flush() {
	if !h.stopped {
		h.io.flush()
	}
	h.cfg.Network.Flush()
}
