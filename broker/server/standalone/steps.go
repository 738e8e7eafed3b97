package standalone

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// The event loop keeps stalling if it has had minStalls slow steps within stallWindow, which took minStallTime together.
const (
	stallWindow  = time.Minute
	minStalls    = 3
	minStallTime = time.Second
)

// TraceSteps returns the event loop's steps of a millisecond or more with their CPU time, until ctx ends. It fails while
// another trace is running.
func (b *Broker) TraceSteps(ctx context.Context) (<-chan telemetry.Step, error) {
	return b.host.TraceSteps(ctx)
}

// stallingLoop returns a problem if the slow steps show that the event loop keeps stalling.
func stallingLoop(slow []telemetry.Step, now time.Time) []health.Problem {
	var longest telemetry.Step
	var total time.Duration
	count := 0
	for _, step := range slow {
		if now.Sub(time.UnixMilli(step.EndMillis)).Abs() > stallWindow {
			continue
		}
		count++
		total += step.Duration
		if step.Duration > longest.Duration {
			longest = step
		}
	}
	if count < minStalls || total < minStallTime {
		return nil
	}
	return []health.Problem{{
		Kind: health.LoopStalling,
		Text: fmt.Sprintf("the event loop has stalled %d times in the last minute, for %v in all", count, total.Round(time.Millisecond)),
		Cause: fmt.Sprintf("the longest step took %v: %s",
			longest.Duration.Round(time.Millisecond), strings.TrimSpace(longest.Kind+" "+longest.Subject)),
		NextStep: `find "slow step" in the node's log; if the kinds of work vary, check the node's CPU limit and swapping`,
	}}
}
