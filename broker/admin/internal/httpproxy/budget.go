package httpproxy

import (
	"context"
	"net/http"
	"sync"

	"github.com/pawlbroker/pawl/broker/admin/internal/access"
)

// maxMemoryBytes bounds the bodies and the records of all requests in progress.
const maxMemoryBytes = 256 << 20

// budget is memory that requests reserve. One principal gets at most half, since a throttled caller's requests
// hold theirs for long.
type budget struct {
	limitBytes int

	mu          sync.Mutex
	usedBytes   int
	byPrincipal map[string]int
	released    chan struct{} // closed and replaced at each release
}

func newBudget(limitBytes int) *budget {
	return &budget{limitBytes: limitBytes, byPrincipal: map[string]int{}, released: make(chan struct{})}
}

// reserve waits until bytes are available.
func (b *budget) reserve(ctx context.Context, principal string, bytes int) error {
	for {
		released, ok := b.tryReserve(principal, bytes)
		if ok {
			return nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			return access.Errorf(http.StatusServiceUnavailable, "too many requests are in progress: try again")
		}
	}
}

func (b *budget) tryReserve(principal string, bytes int) (released <-chan struct{}, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.usedBytes+bytes > b.limitBytes || b.byPrincipal[principal]+bytes > b.limitBytes/2 {
		return b.released, false
	}
	b.usedBytes += bytes
	b.byPrincipal[principal] += bytes
	return nil, true
}

func (b *budget) release(principal string, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.usedBytes -= bytes
	b.byPrincipal[principal] -= bytes
	if b.byPrincipal[principal] == 0 {
		delete(b.byPrincipal, principal)
	}
	close(b.released)
	b.released = make(chan struct{})
}
