package host

import (
	"runtime"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
)

// inbox is the event loop's queue. It is unbounded, because admission control limits requests
// before they are posted. The loop takes all queued events at once, which makes a mutex
// cheaper than a channel.
type inbox struct {
	mu          sync.Mutex
	events      []broker.Event
	waiting     bool // the loop waits on wake; a poster that clears this must send on wake
	interrupted bool // the next take must not wait
	closed      bool

	wake  chan struct{} // capacity 1
	timer *time.Timer
}

func (q *inbox) post(events []broker.Event) {
	q.mu.Lock()
	if q.closed {
		q.mu.Unlock()
		return
	}
	q.events = append(q.events, events...)
	wake := q.waiting
	q.waiting = false
	q.mu.Unlock()
	if wake {
		q.wake <- struct{}{}
	}
}

// interrupt makes a waiting take return, or keeps the next take from waiting.
func (q *inbox) interrupt() {
	q.mu.Lock()
	q.interrupted = true
	q.mu.Unlock()
	q.post(nil)
}

// take waits for events and returns all of them. It returns none if the node's wake deadline
// passes or interrupt is called first. It reuses the memory of spare. nowAndDeadline returns the
// current time and the wake deadline.
func (q *inbox) take(spare []broker.Event, nowAndDeadline func() (now, wake clock.Instant)) []broker.Event {
	q.mu.Lock()
	if len(q.events) > 0 || q.interrupted {
		defer q.mu.Unlock()
		return q.swap(spare)
	}
	q.mu.Unlock()

	// The deadline is computed only when the queue is empty, and outside the mutex, so that
	// the mutex is never held for longer than a swap.
	now, deadline := nowAndDeadline()
	if deadline <= now {
		return spare[:0]
	}
	q.mu.Lock()
	if len(q.events) > 0 || q.interrupted {
		defer q.mu.Unlock()
		return q.swap(spare)
	}
	q.waiting = true
	q.mu.Unlock()

	// If the timer fired, a poster may be waking the loop at the same moment. Its signal must not stay in
	// the channel, where it would end the next wait early.
	signaled := q.waitForSignal(now, deadline)
	if !signaled {
		q.mu.Lock()
		if q.waiting {
			q.waiting = false
		} else {
			<-q.wake // a poster has cleared q.waiting; consume the signal that it sends
		}
		q.mu.Unlock()
	}
	// The scheduler runs a woken goroutine next, so the loop would take the events of one connection at a time. Letting
	// the other runnable readers post first spreads the cost of a round, and of its cold caches, over more events.
	runtime.Gosched()
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.swap(spare)
}

// waitForSignal waits for a signal on wake until deadline, and reports whether one arrived.
func (q *inbox) waitForSignal(now, deadline clock.Instant) bool {
	if deadline == clock.Never {
		<-q.wake
		return true
	}
	if q.timer == nil {
		q.timer = time.NewTimer(deadline.Sub(now))
	} else {
		q.timer.Reset(deadline.Sub(now))
	}
	defer q.timer.Stop()
	select {
	case <-q.wake:
		return true
	case <-q.timer.C:
		return false
	}
}

// swap returns the queued events, makes spare the empty queue, and clears interrupted. The caller must hold
// mu.
func (q *inbox) swap(spare []broker.Event) []broker.Event {
	events := q.events
	q.events = spare[:0]
	q.interrupted = false
	return events
}

// close drops the queued events, and all that are posted later.
func (q *inbox) close() {
	q.mu.Lock()
	q.closed = true
	q.events = nil
	q.mu.Unlock()
}
