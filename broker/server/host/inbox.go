package host

import (
	"sync"

	"github.com/pawlbroker/pawl/broker"
)

const (
	// busyRoundEvents is the number of events in one round that shows load.
	busyRoundEvents = 6
	// minCalmRounds is how many smaller rounds must follow before posters run the loop again.
	minCalmRounds = 16
	// probeRounds is how often the loop's goroutine runs a round anyway. Only it can find that other readers have events too.
	probeRounds = 64
)

// inbox is the event loop's queue, and decides which goroutine runs the loop. It is unbounded, because admission control
// limits requests before they are posted. The loop takes all queued events at once, which makes a mutex cheaper than a
// channel.
type inbox struct {
	mu          sync.Mutex
	events      []broker.Event
	idle        bool // no goroutine runs the loop; the one that clears this must run it or send on wake
	interrupted bool // another round is due, even without events
	closed      bool
	calmRounds  uint64 // since the last busy one

	wake chan struct{} // passes the loop to its own goroutine; capacity 1
}

// post queues events, and has the loop's goroutine handle them.
func (q *inbox) post(events []broker.Event) {
	q.mu.Lock()
	if !q.closed {
		q.events = append(q.events, events...)
	}
	wake := q.idle
	q.idle = false
	q.mu.Unlock()
	if wake {
		q.wake <- struct{}{}
	}
}

// borrow reports whether the caller may run one round for that many events, because the loop is idle and not under load.
func (q *inbox) borrow(events int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	isCalm := events < busyRoundEvents && q.calmRounds >= minCalmRounds && q.calmRounds%probeRounds != 0
	if !q.idle || !isCalm {
		return false
	}
	q.idle = false
	q.calmRounds++
	return true
}

// interrupt causes another round.
func (q *inbox) interrupt() {
	q.mu.Lock()
	q.interrupted = true
	q.mu.Unlock()
	q.post(nil)
}

// take returns all queued events, and makes spare the empty queue.
func (q *inbox) take(spare []broker.Event) []broker.Event {
	q.mu.Lock()
	defer q.mu.Unlock()
	events := q.events
	q.events, q.interrupted = spare[:0], false
	if q.calmRounds++; len(events) >= busyRoundEvents {
		q.calmRounds = 0
	}
	return events
}

// hasWork reports whether another round is due.
func (q *inbox) hasWork() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.events) > 0 || q.interrupted
}

// release makes the loop idle, unless another round is due. It reports whether it has.
func (q *inbox) release() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.idle = len(q.events) == 0 && !q.interrupted
	return q.idle
}

// close drops the queued events, and all that are posted later. The caller runs the loop, and never releases it.
func (q *inbox) close() {
	q.mu.Lock()
	q.closed = true
	q.events = nil
	q.mu.Unlock()
}
