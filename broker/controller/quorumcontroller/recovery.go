package quorumcontroller

import (
	"log/slog"
	"strings"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
)

// recoveryLine returns a log message if this node stays out of the metadata quorum to protect committed
// metadata, or else nil. Either its history contradicts the leader's (a fork), or it has restarted and
// waits for the other voters.
func (o *Runtime) recoveryLine(now clock.Instant) *LogEntry {
	if f := o.log.Quorum().Fork(); f != nil {
		return new(forkLine(f))
	}
	if w := o.log.Quorum().Wait(); w != nil {
		return new(o.waitLine(w, now))
	}
	return nil
}

// waitLine explains why a restarted voter does not vote yet.
func (o *Runtime) waitLine(wait *quorum.Wait, now clock.Instant) LogEntry {
	text := "no active controller: after a restart this node does not vote until the other voters confirm that it has lost no metadata; start them"
	if wait.Behind { // another voter has entries that this node lacks
		text = "no active controller: another voter has metadata that this node may have lost in a restart; start that voter"
	}
	var voters []string
	for _, n := range wait.Voters {
		voters = append(voters, o.describeNode(metadata.NodeID(n)))
	}
	remaining := "unlimited"
	if wait.Until != clock.Never {
		remaining = roundForDisplay(wait.Until.Sub(now)).String()
	}
	return LogEntry{Level: slog.LevelWarn, Text: text, Attrs: []slog.Attr{
		slog.String("waiting_for", strings.Join(voters, ", ")), slog.Duration("elapsed", roundForDisplay(now.Sub(wait.Since))),
		slog.String("remaining", remaining), slog.String("setting", "pawl.recovery.wait.ms"),
	}}
}

// forkLine explains why a node with another metadata history does not serve.
func forkLine(f *quorum.Fork) LogEntry {
	return LogEntry{Level: slog.LevelError, Text: "not serving: the controller's metadata history contradicts this node's", Attrs: []slog.Attr{
		slog.String("cause", f.Cause()), slog.String("next_step", f.NextStep()),
	}}
}
