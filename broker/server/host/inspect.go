package host

import (
	"context"
	"errors"
	"time"

	"github.com/pawlbroker/pawl/broker"
)

var errStopped = errors.New("node has stopped")

// inspection is a function that the event loop runs instead of stepping the node. It embeds broker.Wake
// only to implement broker.Event.
type inspection struct {
	broker.Wake
	run func()
}

// Inspect runs f on the event loop between two steps, and waits for it. f may read the
// node but must not change it or block. If ctx ends first, f may still be running.
func (h *Host) Inspect(ctx context.Context, f func()) error {
	// Callers wait here rather than in the inbox, so that those who give up on a stalled loop leave nothing behind.
	select {
	case h.inspecting <- struct{}{}:
	case <-h.done:
		return errStopped
	case <-ctx.Done():
		return ctx.Err()
	}
	done := make(chan struct{})
	h.Post(inspection{run: func() {
		<-h.inspecting
		if ctx.Err() == nil {
			f()
			close(done)
		}
	}})
	select {
	case <-done:
		return nil
	case <-h.done:
		return errStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

// IdleTime returns how long the event loop has waited for events. It may be called
// only within Inspect.
func (h *Host) IdleTime() time.Duration { return h.idleTime }
