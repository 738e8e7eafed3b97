package membership

import (
	"log/slog"

	"github.com/pawlbroker/pawl/internal/assert"
)

// DiskStalled sets whether the node's disk has stopped completing writes, and reports whether heartbeats
// are suspended as a result. Without heartbeats the controller fences the node and moves its
// leaderships. The only voter keeps sending them, because it is the controller itself.
func (m *Member) DiskStalled(stalled bool, out *Output) bool {
	suspend := stalled && m.joined && !m.soleVoter
	if suspend == m.diskStalled {
		return suspend
	}
	m.diskStalled = suspend
	if suspend {
		assert.Reached("membership: heartbeats suspended by a stalled disk")
		out.LogEntries = append(out.LogEntries, LogEntry{Level: slog.LevelWarn, Text: "disk stalled; suspending heartbeats so that leadership moves to other brokers"})
	} else {
		out.LogEntries = append(out.LogEntries, LogEntry{Level: slog.LevelInfo, Text: "disk completes writes again; resuming heartbeats"})
	}
	return suspend
}

// Unreachable is DiskStalled for a leader that its followers cannot fetch from.
func (m *Member) Unreachable(unreachable bool, out *Output) bool {
	suspend := unreachable && m.joined
	if suspend && !m.unreachable {
		assert.Reached("membership: heartbeats suspended by unreachable followers")
		out.LogEntries = append(out.LogEntries, LogEntry{
			Level: slog.LevelWarn, Text: "followers cannot fetch from this broker; suspending heartbeats so that leadership moves to them",
		})
	}
	m.unreachable = suspend
	return suspend
}
