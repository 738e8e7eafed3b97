// Package bubble runs a test in a testing/synctest bubble, and notices if its clock stops.
//
// Fake time advances only while every goroutine of the bubble is durably blocked. One that waits for a
// mutex, a socket or a channel from outside is not. If what it waits for needs time to pass, as when the
// mutex is held during a long poll, the test hangs.
package bubble

import (
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// drainTime lets the timers of closed clients expire. A bubble fails if a goroutine still waits at its end.
const drainTime = 5 * time.Minute

// Test is synctest.Test with a watchdog. If fake time does not advance during patience, which is real time, and
// no goroutine of a bubble can run, it calls stalled with the stacks of the goroutines that block the clock.
func Test(t *testing.T, patience time.Duration, stalled func(stacks string), test func(*testing.T)) {
	var advanced atomic.Bool
	ended := make(chan struct{})
	defer close(ended)
	go watch(&advanced, patience, stalled, ended)
	synctest.Test(t, func(t *testing.T) {
		stop := make(chan struct{})
		t.Cleanup(func() {
			close(stop)
			time.Sleep(drainTime)
		})
		// This goroutine is inside the bubble, so it sets advanced only while fake time passes.
		go func() {
			for {
				select {
				case <-time.After(100 * time.Millisecond):
					advanced.Store(true)
				case <-stop:
					return
				}
			}
		}()
		test(t)
	})
}

// watch runs outside the bubble, in real time. It checks that advanced is set at least once in each patience.
func watch(advanced *atomic.Bool, patience time.Duration, stalled func(stacks string), ended <-chan struct{}) {
	for {
		select {
		case <-time.After(patience):
		case <-ended:
			return
		}
		if wasAdvanced := advanced.Swap(false); wasAdvanced {
			continue
		}
		if stacks := clockHolders(); stacks != "" {
			stalled(stacks)
		}
	}
}

// clockHolders returns the stacks of the goroutines in bubbles that are blocked, but not durably. It returns
// "" if any can run.
func clockHolders() string {
	const maxDumpBytes = 16 << 20
	dump := make([]byte, maxDumpBytes)
	dump = dump[:runtime.Stack(dump, true)]
	var holders []string
	for stack := range strings.SplitSeq(string(dump), "\n\n") {
		header, _, _ := strings.Cut(stack, "\n") // as in "goroutine 7 [select (durable), synctest bubble 1]:"
		switch {
		case !strings.Contains(header, "synctest bubble"), strings.Contains(header, "(durable)"):
		// The goroutine is running, runnable or helping the garbage collector, so it may still make progress.
		case strings.Contains(header, "[runn"), strings.Contains(header, "[GC "):
			return ""
		default:
			holders = append(holders, stack)
		}
	}
	return strings.Join(holders, "\n\n")
}
