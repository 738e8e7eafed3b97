package broker

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/record"
)

// peakLifetime is how long clocks that have stepped back are expected to return.
const peakLifetime = time.Hour

// timePeak remembers the highest recent cluster time, which is the wall time that expiry uses. The result,
// EventTime.Peak, is ahead of the current time only after the clocks have stepped back. The zero value is ready to use.
type timePeak struct {
	highest record.Timestamp
	seenAt  clock.Instant
}

// observe takes the cluster time at an instant, and returns its highest value of the last hour.
func (p *timePeak) observe(cluster record.Timestamp, now clock.Instant) record.Timestamp {
	if cluster >= p.highest || now.Sub(p.seenAt) > peakLifetime {
		*p = timePeak{cluster, now}
	}
	return p.highest
}
