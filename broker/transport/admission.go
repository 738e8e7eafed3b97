package transport

import (
	"slices"

	"github.com/pawlbroker/pawl/storage/assert"
)

// poolID names a part of Config.RequestMemory. A request takes its wire.Cost
// from one of the first three before it is read, and its wire.Growth from
// decodePool before it is decoded. The fixed order prevents deadlock. Small
// requests have their own pools so that large ones that never arrive cannot
// block them, and produces cannot block the others. Nothing waits for waitPool;
// see park.
type poolID uint8

const (
	smallPool poolID = iota
	smallProducePool
	framePool
	decodePool
	waitPool
	poolCount
)

const maxSmallCost = 256 << 10 // bytes

// charge is the bytes that a request holds in each pool.
type charge [poolCount]int64

// pool grants memory first come, first served, so large requests do not starve.
type pool struct {
	size, used int64
	waiting    []waiter
}

type waiter struct {
	conn  *Conn
	bytes int64
}

type admission struct {
	pools   [poolCount]pool
	resumed []*Conn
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

// acquire reports whether the request that c is reading holds bytes of a pool,
// or the whole pool if that is less. If not, c is resumed when it does.
func (a *admission) acquire(c *Conn, id poolID, bytes int64) bool {
	if c.reserved[id] > 0 || c.queued {
		return !c.queued
	}
	p := &a.pools[id]
	bytes = min(bytes, p.size)
	if len(p.waiting) > 0 || bytes > p.size-p.used {
		assert.Reached("transport: request waits for memory")
		p.waiting, c.queued = append(p.waiting, waiter{c, bytes}), true
		return false
	}
	p.used += bytes
	c.reserved[id] = bytes
	return true
}

func (a *admission) release(held charge) {
	for id := range a.pools {
		p := &a.pools[id]
		p.used -= held[id]
		assert.That(p.used >= 0, "transport: request memory released twice")
		for len(p.waiting) > 0 && p.waiting[0].bytes <= p.size-p.used {
			w := p.waiting[0]
			p.waiting[0], p.waiting = waiter{}, p.waiting[1:]
			p.used += w.bytes
			w.conn.reserved[id], w.conn.queued = w.bytes, false
			a.resumed = append(a.resumed, w.conn)
		}
	}
}

// settle takes over c's reservation for a decoded request, and releases what
// exceeds its actual needs.
func (a *admission) settle(c *Conn, cost, growth int64) charge {
	held, surplus := charge{smallPool: cost, smallProducePool: cost, framePool: cost, decodePool: growth}, c.reserved
	for id := range held {
		held[id] = min(held[id], surplus[id])
		surplus[id] -= held[id]
	}
	c.reserved = charge{}
	a.release(surplus)
	return held
}

// cancel gives up the request that c is reading.
func (a *admission) cancel(c *Conn) {
	for id := 0; c.queued && id < len(a.pools); id++ {
		p := &a.pools[id]
		p.waiting = slices.DeleteFunc(p.waiting, func(w waiter) bool { return w.conn == c })
	}
	a.settle(c, 0, 0)
}
