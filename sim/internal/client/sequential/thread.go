package sequential

import (
	"iter"
	"runtime/debug" //pawl:allow runtime the stack of a panic, for the trace's text only
	"slices"

	"github.com/pawlbroker/pawl/sim/kernel"
)

// A thread is a coroutine built on iter.Pull.
type thread struct {
	client *Client
	next   func() (struct{}, bool)
	yield  func(struct{}) bool
	stop   func()

	blocked bool
}

// Unwind is the panic that unwinds a thread.
type Unwind struct{}

// Go runs f in a new thread, and returns when that first blocks.
func (c *Client) Go(f func()) {
	t := &thread{client: c}
	t.next, t.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer t.finish()
		t.yield = yield
		f()
	})
	c.threads = append(c.threads, t)
	t.resume()
}

// Exit ends the current thread.
func (*Client) Exit() { panic(Unwind{}) }

// finish removes the thread. A panic continues in the caller of resume, without the thread's stack, so finish traces that.
func (t *thread) finish() {
	c := t.client
	c.threads = slices.DeleteFunc(c.threads, func(other *thread) bool { return other == t })
	if v := recover(); v != nil && v != (Unwind{}) { //pawl:allow recover only Unwind is swallowed
		if trace := &c.turns.Kernel().Trace; trace.Printing() {
			trace.Line(c.Conns.Name, string(debug.Stack()))
		}
		panic(v)
	}
}

// resume runs the thread until it blocks or returns. The caller may be another thread.
func (t *thread) resume() {
	if c := t.client; !c.halted {
		caller := c.current
		c.current = t
		t.next()
		c.current = caller
	}
}

func (t *thread) block() {
	t.blocked = true
	if t.client.halted || !t.yield(struct{}{}) {
		panic(Unwind{})
	}
	t.blocked = false
}

// HandleEvent ends Sleep. It implements kernel.Handler.
func (t *thread) HandleEvent(kernel.EventType, uint64) { t.resume() }

// WaitGroup lets one thread of a client wait for others.
type WaitGroup struct {
	client  *Client
	running int
	waiter  *thread
}

// NewWaitGroup returns an empty group.
func (c *Client) NewWaitGroup() *WaitGroup { return &WaitGroup{client: c} }

// Go is Client.Go for a thread of the group.
func (g *WaitGroup) Go(f func()) {
	g.running++
	g.client.Go(func() {
		f()
		g.running--
		if g.running == 0 && g.waiter != nil {
			g.waiter.resume()
		}
	})
}

// Wait blocks until the group's threads have returned.
func (g *WaitGroup) Wait() {
	if g.running > 0 {
		g.waiter = g.client.current
		g.waiter.block()
		g.waiter = nil
	}
}
