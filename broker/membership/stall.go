package membership

import (
	"log/slog"

	"github.com/pawlbroker/pawl/storage/assert"
)

// DiskStalled sets whether the node's disk has stopped completing writes, and reports whether heartbeats
// are suspended as a result. Without heartbeats the controller fences the node and moves its
// leaderships. The only voter keeps sending them, because it is the controller itself.
func (m *Member) DiskStalled(stalled bool, out *Out) bool {
	if stalled = stalled && m.joined && !m.soleVoter; stalled == m.stalled {
		return stalled
	}
	line := Line{Level: slog.LevelInfo, Text: "disk completes writes again; resuming heartbeats"}
	if m.stalled = stalled; stalled {
		assert.Reached("membership: heartbeats suspended by a stalled disk")
		line = Line{Level: slog.LevelWarn, Text: "disk stalled; suspending heartbeats so that leadership moves to other brokers"}
	}
	out.Lines = append(out.Lines, line)
	return stalled
}
