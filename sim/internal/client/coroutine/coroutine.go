// Package coroutine runs a blocking client, such as pawl backup, in simulated time. Its threads are coroutines, of
// which one runs at a time, within an event of the kernel.
package coroutine

import (
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
)

// ErrKilled is the result of everything that a killed process attempts.
var ErrKilled = errors.New("the process was killed")

// Process is a set of threads. Only those may call the methods that block.
type Process struct {
	k       *kernel.Kernel
	epoch   record.Timestamp // the wall time at the kernel's instant 0
	threads []*thread        // those that have not returned
	current *thread          // the one that is running, or ran last
	killed  bool             // operations fail with ErrKilled, but the threads run on until they return
	closed  bool             // the run has ended, so no thread may block; implies killed
}

// A thread is a coroutine built on iter.Pull. Its functions are the iterator's next, yield and stop.
type thread struct {
	process *Process
	resume  func() (struct{}, bool) // runs the thread until it suspends or returns
	suspend func(struct{}) bool     // called by the thread, to return control to the caller of resume
	stop    func()
}

// New returns a process without threads, whose clock now reads wall.
func New(k *kernel.Kernel, wall record.Timestamp) *Process {
	return &Process{k: k, epoch: wall - millis(k.Now())}
}

// Go starts a thread in the next event.
func (p *Process) Go(f func()) {
	t := &thread{process: p}
	t.resume, t.stop = iter.Pull(func(suspend func(struct{}) bool) {
		t.suspend = suspend
		f()
		p.threads = slices.DeleteFunc(p.threads, func(other *thread) bool { return other == t })
	})
	p.threads = append(p.threads, t)
	p.k.After(0, t, 0, 0)
}

// HandleEvent runs the thread until it blocks. It implements kernel.Handler.
func (t *thread) HandleEvent(kernel.EventType, uint64) {
	t.process.current = t
	t.resume()
}

// Done reports whether all threads have returned.
func (p *Process) Done() bool { return len(p.threads) == 0 }

// Kill makes every further operation of the process fail without an effect.
func (p *Process) Kill() { p.killed = true }

// KillAfter calls Kill after a delay.
func (p *Process) KillAfter(d time.Duration) { p.k.After(d, p, 0, 0) }

// HandleEvent handles the timer of KillAfter. It implements kernel.Handler.
func (p *Process) HandleEvent(kernel.EventType, uint64) { p.Kill() }

// Err returns ErrKilled if the process was killed.
func (p *Process) Err() error {
	if p.killed {
		return ErrKilled
	}
	return nil
}

// Close frees the threads at the end of a run. They return without blocking again.
func (p *Process) Close() {
	p.killed, p.closed = true, true
	for _, t := range slices.Backward(slices.Clone(p.threads)) {
		t.stop()
	}
}

// Await calls start, and blocks the current thread until wake is called, usually from a callback that start has set.
func (p *Process) Await(start func(wake func())) {
	if p.closed {
		return
	}
	t := p.current
	start(func() { p.k.After(0, t, 0, 0) })
	t.suspend(struct{}{})
}

// Now returns the kernel's time.
func (p *Process) Now() clock.Instant { return p.k.Now() }

// Wall returns the time of a wall clock without faults.
func (p *Process) Wall() record.Timestamp { return p.epoch + millis(p.k.Now()) }

func millis(at clock.Instant) record.Timestamp {
	return record.Timestamp(time.Duration(at).Milliseconds())
}

// Sleep blocks for a duration.
func (p *Process) Sleep(d time.Duration) error {
	if d > 0 && !p.killed {
		p.Await(func(func()) { p.k.After(d, p.current, 0, 0) })
	}
	return p.Err()
}

// Parallel runs n threads, and blocks until they have returned.
func (p *Process) Parallel(n int, worker func()) {
	// After Close, Await starts no threads, so the caller's thread acts as the only worker.
	if p.closed && n > 0 {
		worker()
	}
	if n == 0 {
		return
	}
	running := n
	p.Await(func(wake func()) {
		for range n {
			p.Go(func() {
				worker()
				running--
				if running == 0 {
					wake()
				}
			})
		}
	})
}

// Lock is required by kclient.Runtime. It does nothing, since a thread runs until it blocks.
func (*Process) Lock() {}

// Unlock does nothing.
func (*Process) Unlock() {}
