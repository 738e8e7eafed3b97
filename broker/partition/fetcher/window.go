package fetcher

// All partitions of a leader share one connection, so a new record waits behind those in flight. The window is therefore
// only as large as the link needs: what it delivers in two round trips and queueDelay. Like TCP's BBR, the follower
// estimates the rate from deliveries, and the round trip from the fastest of them. The queue of other traffic counts as
// part of the round trip: a smaller window would not shorten it, but only yield the link to that traffic.

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/assert"
)

const (
	// queueDelay keeps a short link busy while either node is not scheduled.
	queueDelay = 25 * time.Millisecond
	// An estimate of the round trip lasts for confirmedLifetime after a delivery has taken about as long. Until then it
	// may be an outlier.
	confirmedLifetime   = 10 * time.Second
	unconfirmedLifetime = 500 * time.Millisecond
	// minWindowBytes is the smallest window, unless the largest is less than 32 times that.
	minWindowBytes = 128 << 10
)

// window is the size of the records that may be on their way from one leader. It starts at maxBytes, so that it limits
// nothing until records have queued.
type window struct {
	bytes              int64
	minBytes, maxBytes int64

	roundTrip  time.Duration // of the link without a queue
	validUntil clock.Instant // of roundTrip
	measuredAt clock.Instant // when roundTrip was last set or confirmed
	peakBytes  int64         // the largest window since measuredAt
	// draining means that roundTrip has expired while records queue. Nothing is granted until they have arrived.
	draining bool
}

// A delivery is the time from sending a grant until a response shows that the leader has received it.
type delivery struct {
	took        time.Duration
	bytes       int64 // of the records that arrived meanwhile
	batchBytes  int64 // of the largest batch in that response
	windowBytes int64 // when the grant was sent
}

func newWindow(cfg Config) window {
	maxBytes := max(int64(cfg.MaxBytes), 1)
	return window{bytes: maxBytes, maxBytes: maxBytes, minBytes: min(max(maxBytes/32, 1), minWindowBytes)}
}

// observe updates the round trip, and resizes the window.
func (w *window) observe(d delivery, now clock.Instant) {
	mayHaveQueued := d.bytes > w.minBytes/2
	switch expired := now >= w.validUntil; {
	case (d.took - w.roundTrip).Abs() <= w.roundTrip/4+time.Millisecond:
		w.setRoundTrip(min(w.roundTrip, d.took), now, confirmedLifetime)
	case d.took < w.roundTrip || expired && !mayHaveQueued:
		w.setRoundTrip(d.took, now, unconfirmedLifetime)
	case expired:
		assert.Reached("fetcher: stream drained to measure the round trip")
		w.draining = true
	}

	deliveredIn := func(t time.Duration) int64 { return d.bytes * t.Microseconds() / max(d.took.Microseconds(), 1) }
	target := 2*w.roundTrip + queueDelay
	// With one batch at a time, the link is idle for a round trip after each. A second batch doubles the wait of other
	// partitions, so it gets room only if the link would otherwise be idle for about a tenth of the time.
	needed := deliveredIn(target) + min(d.batchBytes, deliveredIn(8*w.roundTrip))
	if needed >= w.bytes {
		w.bytes = min(needed, w.maxBytes)
		w.peakBytes = max(w.peakBytes, w.bytes)
	} else if mayHaveQueued && d.took > target {
		assert.Reached("fetcher: window shrinks")
		// A delivery that has used little of the window may be late for another reason, so shrink only by its lateness.
		scaled := d.windowBytes * target.Microseconds() / d.took.Microseconds()
		w.bytes = max(needed, min(w.bytes, scaled), w.minBytes)
		if w.bytes <= max(w.peakBytes/2, w.minBytes) {
			// Only a new measurement shows whether the queue is this stream's own. It idles the link, so it must be rare.
			w.validUntil = min(w.validUntil, w.measuredAt.Add(8*target))
		}
	}
}

func (w *window) setRoundTrip(roundTrip time.Duration, now clock.Instant, lifetime time.Duration) {
	w.roundTrip, w.measuredAt, w.validUntil = roundTrip, now, now.Add(lifetime)
	w.peakBytes, w.draining = w.bytes, false
}
