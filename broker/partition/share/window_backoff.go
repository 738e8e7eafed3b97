package share

// This file delays the next delivery of a record that was released, or whose lock has expired (KIP-1395). The record is
// stored as available. Only this leader knows of its backoff, so a new leader delivers it at once.

import (
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
)

// releaseBackoff is a group's share.release.backoff settings. The zero value is the mode off.
type releaseBackoff struct {
	initial, limit time.Duration
	exponential    bool
}

func newReleaseBackoff(overrides []metadata.Config, broker metadata.BrokerConfig) releaseBackoff {
	mode := configValue(overrides, "share.release.backoff.mode", "off")
	if mode == "off" {
		return releaseBackoff{}
	}
	const bound = "group.share.max.release.backoff.ms"
	bounded := func(name, fallback string) time.Duration {
		millis, _ := strconv.ParseInt(configValue(overrides, name, fallback), 10, 64) // the controller has validated it
		return time.Duration(min(millis, broker.Int(bound))) * time.Millisecond
	}
	return releaseBackoff{
		initial:     bounded("share.release.backoff.ms", "2000"),
		limit:       bounded("share.release.backoff.max.ms", broker.Text(bound)),
		exponential: mode == "exponential",
	}
}

// delay returns the wait after a failed delivery with this count. The jitter is a function of the time, so that records
// which fail together stay in one span.
func (b releaseBackoff) delay(deliveries int16, now clock.Instant) time.Duration {
	d := b.initial
	if b.exponential {
		for n := int16(1); n < deliveries && d < b.limit; n++ {
			d *= 2
		}
		permille := 800 + rand.NewPCG(uint64(now), uint64(deliveries)).Uint64()%401
		d = min(d, b.limit) / 1000 * time.Duration(permille)
	}
	return min(d, b.limit)
}

// withBackoff starts the wait of a span that has just been released, unless it was discarded.
func (s span) withBackoff(cfg *groupConfig, now clock.Instant) span {
	if d := cfg.backoff.delay(s.deliveries, now); d > 0 && s.state == available {
		assert.Reached("share: a released record waits for its backoff")
		s.backoffEnd = now.Add(d)
	}
	return s
}

func (s span) deliverable() bool { return s.state == available && s.backoffEnd == 0 }

// expire ends the locks and the backoffs that are due.
func (w *window) expire(now clock.Instant, cfg *groupConfig, stats *Stats) {
	var unlocked, waited []span
	for _, s := range w.spans {
		switch {
		case s.state == acquired && s.lockExpiry <= now:
			assert.Reached("share: lock expired")
			stats.LocksExpired += s.len()
			unlocked = append(unlocked, s.released(cfg, stats).withBackoff(cfg, now))
		case s.backoffEnd != 0 && s.backoffEnd <= now:
			s.backoffEnd = 0
			waited = append(waited, s)
		}
	}
	w.overwrite(waited)
	w.change(unlocked)
}
