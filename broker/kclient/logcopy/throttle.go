package logcopy

import (
	"cmp"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// Throttle limits the rate of a copy. Idle time earns at most a second's worth of bytes.
type Throttle struct {
	paidAt clock.Instant // when the transfer of all bytes so far would end at the allowed rate
}

// Add counts transferred bytes, and returns how long the caller must wait. A rate of 0 is unlimited.
func (t *Throttle) Add(now clock.Instant, bytes, bytesPerSecond int64) time.Duration {
	if bytesPerSecond <= 0 {
		return 0
	}
	t.paidAt = max(cmp.Or(t.paidAt, now), now.Add(-time.Second))
	t.paidAt = t.paidAt.Add(time.Duration(bytes) * time.Second / time.Duration(bytesPerSecond))
	return max(t.paidAt.Sub(now), 0)
}
