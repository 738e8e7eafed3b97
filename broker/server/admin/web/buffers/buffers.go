// Package buffers bounds the memory that HTTP requests hold while they wait for their client or for a broker: bodies,
// batches and responses. The proxy, the schema registry and the console share one budget for the process. Package
// memory bounds what they take while they compute.
//
// Small and large requests draw from separate pools, and one client gets only a part of each.
package buffers

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/internal/sys/memory"
	"github.com/pawlbroker/pawl/internal/sys/remedy"
)

const (
	// FreeBytes is what each request may hold without the pools. The limits on connections bound the sum.
	FreeBytes = 16 << 10
	// maxSmallBytes is the most that a request takes from the small pool.
	maxSmallBytes                  = 4 << 20
	smallPoolBytes, largePoolBytes = 96 << 20, 128 << 20
	// TotalBytes is the size of both pools. A memory limit reduces them and othersBytes in proportion.
	TotalBytes = smallPoolBytes + largePoolBytes
	// othersBytes is the part of each pool that one client must leave to the others.
	othersBytes = 32 << 20
	// waitTimeout leaves time to read a body within the HTTP server's read timeout.
	waitTimeout = 5 * time.Second
)

// ErrBusy is the error of a request that has not got its memory.
var ErrBusy = access.Errorf(http.StatusServiceUnavailable,
	"requests in progress hold the node's memory for HTTP bodies and responses, or this client's share: try again")

type pool struct {
	sizeBytes, usedBytes int
	byOwner              map[string]int
}

func (p *pool) fits(owner string, bytes int) bool {
	return p.usedBytes+bytes <= memory.HTTP.Scale(p.sizeBytes) && p.byOwner[owner]+bytes <= memory.HTTP.Scale(p.sizeBytes-othersBytes)
}

func (p *pool) add(owner string, bytes int) {
	p.usedBytes += bytes
	p.byOwner[owner] += bytes
	if p.byOwner[owner] == 0 {
		delete(p.byOwner, owner)
	}
}

var budget = struct {
	sync.Mutex
	small, large pool
	waiters      []*waiter // in the order in which they are served
}{
	small: pool{sizeBytes: smallPoolBytes, byOwner: map[string]int{}},
	large: pool{sizeBytes: largePoolBytes, byOwner: map[string]int{}},
}

type waiter struct {
	hold    *Hold
	bytes   int
	granted chan struct{}
}

// Hold is the memory of one request. It belongs to one goroutine, which must call Release.
type Hold struct {
	ctx   context.Context
	owner string
	bytes int
	// What it has taken from the pools.
	smallBytes, largeBytes int
}

// NewHold returns an empty Hold for a client, as access.Caller.Owner names it. ctx ends its waits.
func NewHold(ctx context.Context, owner string) *Hold { return &Hold{ctx: ctx, owner: owner} }

// grow adds bytes if they are available. A request that needs more than a client's share, as for a record above the
// default limits, takes the whole share. ahead has the requests that have waited longer.
func (h *Hold) grow(bytes int, ahead []*waiter) bool {
	missing := max(h.bytes+bytes-FreeBytes-h.smallBytes-h.largeBytes, 0)
	missing = min(missing, memory.HTTP.Scale(largePoolBytes-othersBytes)-h.largeBytes)
	isSmall := h.smallBytes+missing <= min(maxSmallBytes, memory.HTTP.Scale(smallPoolBytes-othersBytes))
	switch {
	case isSmall && budget.small.fits(h.owner, missing):
		budget.small.add(h.owner, missing)
		h.smallBytes += missing
	case !isSmall && h.largeBytes == 0 && slices.ContainsFunc(ahead, h.yieldsTo):
		return false
	// The requests that have filled the small pool use the large one to finish.
	case (!isSmall || h.smallBytes+h.largeBytes > 0) && budget.large.fits(h.owner, missing):
		budget.large.add(h.owner, missing)
		h.largeBytes += missing
	default:
		return false
	}
	h.bytes += bytes
	return true
}

// yieldsTo reports whether a new large request must let w go first, so that the largest requests do not starve.
func (h *Hold) yieldsTo(w *waiter) bool {
	held := budget.large.byOwner
	return w.bytes > maxSmallBytes && (w.hold.owner == h.owner || held[w.hold.owner] < held[h.owner])
}

// TryGrow adds bytes if that needs no wait.
func (h *Hold) TryGrow(bytes int) bool {
	budget.Lock()
	defer budget.Unlock()
	return h.grow(bytes, budget.waiters)
}

// Grow adds bytes that the caller is about to allocate. It waits for them, or returns ErrBusy.
func (h *Hold) Grow(bytes int) error {
	budget.Lock()
	defer budget.Unlock()
	if h.grow(bytes, budget.waiters) {
		return nil
	}
	remedy.HTTPMemory.Add(1)
	// Two requests that hold large amounts could wait for each other, so the second one fails.
	holdsMuch := func(w *waiter) bool { return w.hold.largeBytes > maxSmallBytes }
	w := &waiter{h, bytes, make(chan struct{})}
	if holdsMuch(w) && slices.ContainsFunc(budget.waiters, holdsMuch) {
		return ErrBusy
	}
	if holdsMuch(w) {
		budget.waiters = slices.Insert(budget.waiters, 0, w)
	} else {
		budget.waiters = append(budget.waiters, w)
	}
	budget.Unlock()
	select {
	case <-w.granted:
	case <-h.ctx.Done():
	case <-time.After(waitTimeout):
	}
	budget.Lock()
	if i := slices.Index(budget.waiters, w); i >= 0 {
		budget.waiters = slices.Delete(budget.waiters, i, i+1)
		grantWaiting() // to those that yielded to it
		return ErrBusy
	}
	return nil
}

// Shrink returns bytes, and grants them to the waiting requests that fit.
func (h *Hold) Shrink(bytes int) {
	budget.Lock()
	defer budget.Unlock()
	h.bytes -= bytes
	excess := h.smallBytes + h.largeBytes - max(h.bytes-FreeBytes, 0)
	if excess <= 0 {
		return
	}
	large := min(excess, h.largeBytes)
	budget.large.add(h.owner, -large)
	budget.small.add(h.owner, large-excess)
	h.largeBytes -= large
	h.smallBytes -= excess - large
	grantWaiting()
}

func grantWaiting() {
	var remaining []*waiter
	for _, w := range budget.waiters {
		if w.hold.grow(w.bytes, remaining) {
			close(w.granted)
		} else {
			remaining = append(remaining, w)
		}
	}
	budget.waiters = remaining
}

// Release returns all of the request's memory.
func (h *Hold) Release() { h.Shrink(h.bytes) }

// Keep adds the result of compute, whose size is not known beforehand. If that needs a wait, it drops the result
// meanwhile, and computes it again.
func Keep[T any](h *Hold, compute func() (result T, bytes int, err error)) (zero T, _ error) {
	for heldBytes := 0; ; {
		result, bytes, err := compute()
		if err == nil && h.TryGrow(max(bytes-heldBytes, 0)) {
			h.Shrink(max(heldBytes-bytes, 0))
			return result, nil
		}
		h.Shrink(heldBytes)
		if err != nil {
			return zero, err
		}
		if err := h.Grow(bytes); err != nil {
			return zero, err
		}
		heldBytes = bytes
	}
}
