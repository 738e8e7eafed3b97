package standalone

import (
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

func TestOnlyRepeatedRecentStallsAreReported(t *testing.T) {
	now := time.UnixMilli(1e12)
	step := func(kind string, age, millis time.Duration) telemetry.Step {
		return telemetry.Step{Kind: kind, EndMillis: now.Add(-age).UnixMilli(), Duration: millis * time.Millisecond}
	}
	for name, steps := range map[string][]telemetry.Step{
		"one pause": {step("a", 0, 9000)},
		"short":     {step("a", 0, 110), step("a", 0, 110), step("a", 0, 110)},
		"old":       {step("a", 2*time.Minute, 900), step("a", 0, 900), step("a", 0, 900)},
	} {
		if got := stallingLoop(steps, now); got != nil {
			t.Errorf("%s: reported %v", name, got)
		}
	}
	got := stallingLoop([]telemetry.Step{step("a", 0, 300), step("monitor", 0, 900), step("a", 0, 300)}, now)
	if len(got) != 1 || !strings.HasSuffix(got[0].Cause, "900ms: monitor") {
		t.Errorf("reported %v, want the longest step as the cause", got)
	}
}
