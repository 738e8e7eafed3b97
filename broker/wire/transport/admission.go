package transport

import (
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
)

// This file is admission control: it bounds the memory that client requests hold. Config.RequestMemory is
// divided into pools. A request reserves bytes from them in two steps, and its connection stops reading while
// it waits for either:
//   - Before its body is read, it reserves its cost (wire.CostWithin), which covers the frame and a fixed overhead.
//     For a small frame the cost covers decoding too.
//   - Before a large frame is decoded, it reserves its growth (wire.Growth), the most that decoding can
//     allocate.
//
// The two steps use different pools and always come in this order, so requests cannot deadlock. Small
// requests take their cost from pools of their own, so that large ones whose bodies never arrive cannot block
// them. Small produces have a separate one again, so that they cannot block other small requests.

// poolID names a pool.
type poolID uint8

const (
	smallPool        poolID = iota // the cost of small requests other than Produce
	smallProducePool               // the cost of small produces
	framePool                      // the cost of all other requests
	decodePool                     // growth
	waitPool                       // requests that wait after their frames were freed; see release.go
	poolCount
)

const maxSmallCost = 256 << 10 // bytes

// reservation is the bytes that a request holds in each pool.
type reservation [poolCount]int64

// pool grants memory first come, first served, so large requests do not starve.
type pool struct {
	size, used int64
	waiting    []memoryWaiter
}

// allowsPipelining reports whether a connection with a request in flight may reserve bytes. The last quarter of the pool
// is for the other connections, so that one client's unread responses or long polls cannot stop them.
func (p *pool) allowsPipelining(bytes int64) bool { return p.used+bytes <= p.size-p.size/4 }

type memoryWaiter struct {
	conn  *Conn
	bytes int64
}

// admission is the memory pools of one Server.
type admission struct {
	pools   [poolCount]pool
	resumed []*Conn // connections that may read again; drained by Server.Resumed
}

func newAdmission(bytes int64) admission {
	return admission{pools: [poolCount]pool{
		smallPool:        {size: max(bytes/8, 1)},
		smallProducePool: {size: max(bytes/16, 1)},
		framePool:        {size: bytes - bytes/2},
		decodePool:       {size: max(bytes/4, 1)},
		waitPool:         {size: max(bytes/16, 1)},
	}}
}

// poolFor returns the pool from which a request reserves its wire.CostWithin.
func (a *admission) poolFor(cost int64, produce bool) poolID {
	small := smallPool
	if produce {
		small = smallProducePool
	}
	if cost <= min(maxSmallCost, a.pools[small].size/4) {
		return small
	}
	return framePool
}

// acquire reserves bytes of a pool for the request that c is reading, or the whole pool if it is smaller than
// that. It reports whether c now holds the reservation. If not, c joins the pool's queue. A later release
// grants the reservation and resumes c, and the caller then repeats the call, which returns true.
func (a *admission) acquire(c *Conn, id poolID, bytes int64) bool {
	// In a repeated call, c is still queued or has been granted the reservation.
	if c.waitsForMemory {
		return false
	}
	if c.reserved[id] > 0 {
		return true
	}
	p := &a.pools[id]
	bytes = min(bytes, p.size)
	if len(p.waiting) > 0 || bytes > p.size-p.used {
		assert.Reached("transport: request waits for memory")
		p.waiting = append(p.waiting, memoryWaiter{c, bytes})
		c.waitsForMemory = true
		return false
	}
	p.used += bytes
	c.reserved[id] = bytes
	return true
}

// release returns memory to the pools, and grants it to queued connections in order.
func (a *admission) release(held reservation) {
	for id := range a.pools {
		p := &a.pools[id]
		p.used -= held[id]
		assert.That(p.used >= 0, "transport: request memory released twice")
		for len(p.waiting) > 0 && p.waiting[0].bytes <= p.size-p.used {
			w := p.waiting[0]
			p.waiting[0] = memoryWaiter{}
			p.waiting = p.waiting[1:]
			p.used += w.bytes
			w.conn.reserved[id] = w.bytes
			w.conn.waitsForMemory = false
			a.resumed = append(a.resumed, w.conn)
		}
	}
}

// shrinkReservation shrinks c's reservation to the cost and growth that the decoded request still needs, and releases
// the rest. It returns what remains as the request's reservation, which the caller must release later.
func (a *admission) shrinkReservation(c *Conn, cost, growth int64) reservation {
	// cost is offered to all three pools. c has reserved from only one, so the minimum is zero in the others.
	held := reservation{smallPool: cost, smallProducePool: cost, framePool: cost, decodePool: growth}
	surplus := c.reserved
	for id := range held {
		held[id] = min(held[id], surplus[id])
		surplus[id] -= held[id]
	}
	c.reserved = reservation{}
	a.release(surplus)
	return held
}

// cancel gives up the request that c is reading.
func (a *admission) cancel(c *Conn) {
	if c.waitsForMemory {
		for id := range a.pools {
			p := &a.pools[id]
			p.waiting = slices.DeleteFunc(p.waiting, func(w memoryWaiter) bool { return w.conn == c })
		}
	}
	a.shrinkReservation(c, 0, 0)
}
