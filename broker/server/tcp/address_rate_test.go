package tcp

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

func TestAddressRates(t *testing.T) {
	r := addressRates{limiters: map[string]rateLimiter{}}
	for i, want := range []time.Duration{0, 0, time.Second / 2, time.Second} {
		if delay, err := r.reserve("a", 2, 0); err != nil || max(delay, 0) != want {
			t.Errorf("connection %d waits %v, want %v: %v", i, delay, want, err)
		}
	}
	if _, err := r.reserve("a", 2, 0); err == nil {
		t.Error("a connection may wait longer than a second")
	}
	if _, err := r.reserve("a", 2, clock.Instant(time.Second/2)); err != nil {
		t.Errorf("the rejected connection has used the quota: %v", err)
	}
	if delay, _ := r.reserve("b", 2, clock.Instant(time.Second/2)); delay > 0 {
		t.Errorf("another address waits %v", delay)
	}
	r.reserve("c", 2, clock.Instant(time.Minute))
	if len(r.limiters) != 1 {
		t.Errorf("idle addresses are kept: %v", r.limiters)
	}
}
