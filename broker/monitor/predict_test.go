package monitor

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/predict"
)

func TestRulesSetPredictionThresholds(t *testing.T) {
	rules, err := health.ParseRules("disk-filling.threshold=1440")
	want := predict.DefaultThresholds()
	want[predict.DiskFull].Level = 1440
	if got := thresholds(&view{rules: rules}); err != nil || got != want {
		t.Errorf("thresholds %v, %v; want %v", got, err, want)
	}
	if got := (&view{rules: rules}).rule(health.DiskSlow).Threshold; got != predict.DefaultSlowDiskPercent {
		t.Errorf("the rule %s has the threshold %d", health.DiskSlow, got)
	}
}
