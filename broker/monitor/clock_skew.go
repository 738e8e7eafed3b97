package monitor

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// skewedClock reports that the node's wall clock is far from the cluster time.
func skewedClock(v *view) []health.Problem {
	seconds, direction := v.ClockSkewMillis/1000, "ahead of"
	if seconds < 0 {
		seconds, direction = -seconds, "behind"
	}
	if seconds <= v.rule(health.ClockSkew).Threshold {
		return nil
	}
	amount := fmt.Sprintf("%d days", seconds/(24*3600))
	if seconds < 48*3600 {
		amount = (time.Duration(seconds) * time.Second).String()
	}
	return []health.Problem{localProblem(v, health.ClockSkew,
		fmt.Sprintf("the node's clock is %s %s the cluster time", amount, direction),
		"the cluster time is the median of the nodes' clocks, or the earlier of two, and ignores a forward jump for an hour",
		"synchronize the clocks of all nodes, as with NTP")}
}
