// Package component holds the types that all state machines of a node share.
package component

import (
	"cmp"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// LogEntry is a log message. Text is constant; values go in Attrs.
type LogEntry struct {
	Level slog.Level
	Text  string
	Attrs []slog.Attr
}

// Call is a request to another node, or to this one.
type Call struct {
	To  metadata.NodeID
	Seq uint64 // comes back with the response
	Req kmsg.Request
}

// EventTime is the time of an event.
type EventTime struct {
	Now  clock.Instant
	Wall record.Timestamp // by this node's clock
	// Cluster is the wall time that the cluster agrees on, or 0 if it is unknown.
	// Data expires by it, so that one wrong clock deletes nothing.
	Cluster record.Timestamp
	// Peak is the highest recent value of Cluster. It is the later of the two after the clocks have stepped back.
	Peak record.Timestamp
	// Skew is Wall minus Cluster, as of the last time that Cluster was known.
	Skew record.Timestamp
	// WallUnverified means that the cluster has not confirmed the result of Time, so no data may expire
	// by it.
	WallUnverified bool
	// Budget limits the work of long tasks in this event.
	Budget *Budget
}

// Time returns the cluster time if it is known, and otherwise Wall.
func (m EventTime) Time() record.Timestamp { return cmp.Or(m.Cluster, m.Wall) }
