package maelstrom

import (
	"sync"
	"time"
)

// This file lets a node notice that its process was suspended, as by SIGSTOP. A request that is read just
// after such a pause may have waited in the input pipe throughout it, and its client may have given up. The
// node must not respond then, because Maelstrom ignores all further output of a node that writes to a client
// that has left. Requests carry no timestamp, so the node assumes that they are as old as the pause.

// pauseDetector detects pauses. A goroutine ticks regularly, and a long gap between two ticks is a pause.
type pauseDetector struct {
	mu         sync.Mutex
	lastTick   time.Time // the latest tick
	pauseStart time.Time // the last tick before the latest pause
	pauseEnd   time.Time // the first tick after it
}

const (
	// pauseTick is the interval between ticks.
	pauseTick = 50 * time.Millisecond
	// minPause is the gap between ticks above which the process counts as suspended.
	minPause = 500 * time.Millisecond
	// backlogTime is how long after a pause the node assumes that it is still reading requests that were sent
	// during the pause.
	backlogTime = time.Second
)

// run ticks until stop is closed.
func (p *pauseDetector) run(stop <-chan struct{}) {
	ticker := time.NewTicker(pauseTick)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			p.tick(time.Now())
		case <-stop:
			return
		}
	}
}

// tick records that the process is running.
func (p *pauseDetector) tick(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.lastTick.IsZero() && now.Sub(p.lastTick) > minPause {
		p.pauseStart, p.pauseEnd = p.lastTick, now
	}
	p.lastTick = now
}

// earliestArrival returns the earliest time at which a message that was just read may have been sent: the
// start of a recent pause, or now if there was none.
func (p *pauseDetector) earliestArrival(now time.Time) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !p.lastTick.IsZero() && now.Sub(p.lastTick) > minPause: // a pause has ended, but no tick has seen it yet
		return p.lastTick
	case !p.pauseEnd.IsZero() && now.Sub(p.pauseEnd) < backlogTime: // still reading the backlog of a pause
		return p.pauseStart
	}
	return now
}
