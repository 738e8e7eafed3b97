package local

import (
	"time"

	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// InitialDelay bounds the time to the first run of periodic work, so that a node that restarts often still cleans up.
	InitialDelay = 30 * time.Second
	// RetryDelay is the pause before work is retried that needs the lease or the cluster time.
	RetryDelay = 250 * time.Millisecond
	// MinInterval keeps tiny intervals from occupying the event loop.
	MinInterval = 10 * time.Millisecond
)

// EventTime is the time of an event.
type EventTime = component.EventTime

// Millis converts a setting in milliseconds to a duration. It is capped, so that adding it to a clock.Instant
// cannot overflow.
func Millis(n int64) time.Duration { return time.Duration(min(n, 1<<40)) * time.Millisecond }

// Appends are dated with the node's own clock while that is within these bounds of the cluster time, and otherwise with
// the cluster time. Records that are dated too early would expire early, and one that is dated too late would hold up
// retention.
const (
	maxClockLagMillis  = 1000
	maxClockLeadMillis = 60 * 60 * 1000
)

// AppendTime returns the time with which to date an append. at.Cluster is 0 if the cluster time is unknown.
func AppendTime(at EventTime) record.Timestamp {
	tooEarly := at.Wall < at.Cluster-maxClockLagMillis
	tooLate := at.Cluster > 0 && at.Wall > at.Cluster+maxClockLeadMillis
	if tooEarly || tooLate {
		return at.Cluster
	}
	return at.Wall
}
