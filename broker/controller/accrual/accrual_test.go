package accrual

import (
	"testing"
	"time"
)

func steady(d *Detector, duration time.Duration) {
	for range duration / (100 * time.Millisecond) {
		d.Observe(100 * time.Millisecond)
	}
}

func TestOutageIsForgotten(t *testing.T) {
	d := Detector{Min: time.Second, Max: 9 * time.Second}
	steady(&d, time.Minute)
	if d.Observe(time.Hour); d.Timeout() != 1500*time.Millisecond {
		t.Errorf("timeout %v after an outage", d.Timeout())
	}
	if steady(&d, 30*time.Second); d.Timeout() != d.Min {
		t.Errorf("timeout %v after a steady period", d.Timeout())
	}
}

func TestRecurringStallsStopCausingAlarms(t *testing.T) {
	d := Detector{Min: time.Second, Max: 9 * time.Second}
	const stall = 3 * time.Second
	for i := range 100 {
		if steady(&d, 5*time.Second); i > 3 && d.Timeout() <= stall {
			t.Fatalf("stall %d causes an alarm after %v", i, d.Timeout())
		}
		d.Observe(stall)
	}
	for range 100 {
		d.Observe(time.Hour)
	}
	if d.Timeout() != d.Max {
		t.Errorf("timeout %v, want the maximum", d.Timeout())
	}
}
