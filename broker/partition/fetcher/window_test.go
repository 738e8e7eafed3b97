package fetcher

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

func TestOneLateMeasurementOfTheRoundTripIsSoonRepeated(t *testing.T) {
	for _, confirmed := range []bool{false, true} {
		w, now := newWindow(DefaultConfig()), clock.Instant(0)
		w.observe(delivery{took: 50 * time.Millisecond}, now)
		if confirmed {
			w.observe(delivery{took: 52 * time.Millisecond}, now)
		}
		w.observe(delivery{took: 400 * time.Millisecond, bytes: 5 << 20, windowBytes: w.bytes}, now.Add(time.Second))
		if w.draining == confirmed {
			t.Errorf("confirmed: %t, but measures again: %t", confirmed, w.draining)
		}
	}
}

func TestLateDeliveryWithoutAQueueKeepsTheWindow(t *testing.T) {
	w := newWindow(DefaultConfig())
	w.observe(delivery{took: time.Millisecond}, 0)
	w.observe(delivery{took: time.Second, bytes: 1000, windowBytes: w.bytes}, 0)
	if w.bytes != w.maxBytes {
		t.Errorf("the window has shrunk to %d bytes", w.bytes)
	}
}

func TestOwnQueueIsMeasuredOnce(t *testing.T) {
	const roundTrip, bytesPerMilli = 2 * time.Millisecond, 12_500
	w, drains := newWindow(DefaultConfig()), 0
	w.observe(delivery{took: roundTrip}, 0)
	w.observe(delivery{took: roundTrip}, 0)
	for now := clock.Instant(0); now < clock.Instant(confirmedLifetime); {
		d := delivery{took: roundTrip + time.Duration(w.bytes/bytesPerMilli)*time.Millisecond, bytes: w.bytes, windowBytes: w.bytes}
		if w.draining {
			d = delivery{took: roundTrip}
			drains++
		}
		now = now.Add(d.took)
		w.observe(d, now)
	}
	if drains != 1 {
		t.Errorf("the stream was drained %d times, want once", drains)
	}
	if w.bytes > 30*bytesPerMilli {
		t.Errorf("the window has %d bytes, more than the link delivers in 30 ms", w.bytes)
	}
}
