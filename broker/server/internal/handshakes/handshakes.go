// Package handshakes bounds how many of the clients' TLS and SASL handshakes compute at once. Go's scheduler has no
// priorities, so the event loop would otherwise take turns with every client of a reconnecting fleet.
//
// A handshake holds a slot only while it computes, never while it waits for the network. The slots belong to the
// process, as the CPUs do. Connections on the peer listener need none.
package handshakes

import (
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// slots leaves one processor to the rest of the node. GOMAXPROCS follows the cgroup's CPU quota.
var slots = make(chan struct{}, max(runtime.GOMAXPROCS(0)-1, 1))

// Acquire waits for a slot. The caller must not block before it calls Release.
func Acquire() { slots <- struct{}{} }

// Release returns a slot.
func Release() { <-slots }

// Queue holds the new TLS handshakes of one listener. Only a few of them compete for the slots, so those that have
// begun finish first, and listeners take turns.
type Queue chan struct{}

// NewQueue returns an empty queue.
func NewQueue() Queue { return make(Queue, cap(slots)) }

// Conn is the socket below a TLS server. Between BeginHandshake and EndHandshake, it holds a slot from the end of each
// read to the start of the next read or write.
type Conn struct {
	net.Conn
	queue     Queue
	closed    chan struct{}
	closeOnce sync.Once

	active, hasSlot atomic.Bool
	isQueued        atomic.Bool
	queuedFor       atomic.Int64 // a time.Duration
}

// Wrap returns a connection whose handshake will wait in q.
func (q Queue) Wrap(socket net.Conn) *Conn {
	return &Conn{Conn: socket, queue: q, closed: make(chan struct{})}
}

// Begin calls the socket's BeginHandshake, if it has one. A TLS server calls it when the whole ClientHello has arrived.
func Begin(socket net.Conn) error {
	if c, ok := socket.(interface{ BeginHandshake() error }); ok {
		return c.BeginHandshake()
	}
	return nil
}

// BeginHandshake waits for the connection's turn.
func (c *Conn) BeginHandshake() error {
	start := time.Now()
	c.isQueued.Store(true)
	defer c.isQueued.Store(false)
	select {
	case c.queue <- struct{}{}:
	case <-c.closed:
		return net.ErrClosed
	}
	c.active.Store(true)
	c.acquire()
	<-c.queue
	c.queuedFor.Store(int64(time.Since(start)))
	return nil
}

// EndHandshake must follow the handshake on its goroutine, whatever the outcome.
func (c *Conn) EndHandshake() {
	c.active.Store(false)
	c.release()
}

// ClientTime returns the part of the connection's age that it has not spent in the queue, or 0 while it is there.
func (c *Conn) ClientTime(age time.Duration) time.Duration {
	if c.isQueued.Load() {
		return 0
	}
	return age - time.Duration(c.queuedFor.Load())
}

func (c *Conn) acquire() {
	Acquire()
	c.hasSlot.Store(true)
}

func (c *Conn) release() {
	if c.hasSlot.Swap(false) {
		Release()
	}
}

func (c *Conn) Read(p []byte) (int, error) {
	c.release()
	n, err := c.Conn.Read(p)
	if err == nil && c.active.Load() {
		c.acquire()
	}
	return n, err
}

func (c *Conn) Write(p []byte) (int, error) {
	c.release()
	return c.Conn.Write(p)
}

// Close also ends a wait in the queue.
func (c *Conn) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
