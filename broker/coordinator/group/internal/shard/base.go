package shard

import (
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/wire"
)

// Base is embedded in the groups of every protocol.
type Base struct {
	Shard      *Shard
	ID         string
	Rebalances []wire.Rebalance // the most recent, oldest first; transient
	Pace       AssignmentPace   // not of classic groups
}

// Write appends a record of the group. name is empty for a key without one, and a nil value is a tombstone.
func (g *Base) Write(kind uint16, name string, value []byte, out *Output) {
	out.Records = append(out.Records, NewRecord(kind, g.ID, name, value))
}

// Log adds a log line about the group.
func (g *Base) Log(out *Output, level slog.Level, text string, attrs ...slog.Attr) {
	out.LogEntries = append(out.LogEntries, LogEntry{Level: level, Text: text, Attrs: append([]slog.Attr{slog.String("group", g.ID)}, attrs...)})
}

// CheckBatchSize logs and returns an error if the records in out, which must be atomic, exceed one batch.
func (g *Base) CheckBatchSize(out *Output) error {
	if g.Shard.FitsBatch(out.Records) {
		return nil
	}
	g.Log(out, slog.LevelError, "group update exceeds the maximum batch size",
		slog.Int("records", len(out.Records)), slog.Int("max_bytes", g.Shard.MaxBatchBytes()))
	return wire.ErrUnknown
}

const maxRebalanceHistory = 5

// AddRebalance adds the end of a generation or epoch to the history, and drops the oldest entry if that is full.
func (g *Base) AddRebalance(cause wire.Rebalance, epoch int32, at EventTime) {
	cause.At, cause.Generation = int64(at.Time()), epoch
	if len(g.Rebalances) == maxRebalanceHistory {
		g.Rebalances = slices.Delete(g.Rebalances, 0, 1)
	}
	g.Rebalances = append(g.Rebalances, cause)
}

// Identity names a member in logs and in the rebalance history.
type Identity struct{ Member, Client, Host string }

// Cause describes a rebalance that the member caused. It copies the strings, which may share a request's buffer.
func (m Identity) Cause(reason string) wire.Rebalance {
	return wire.Rebalance{Reason: reason, Member: strings.Clone(m.Member), Client: strings.Clone(m.Client), Host: strings.Clone(m.Host)}
}

func (m Identity) Attrs() []slog.Attr {
	return []slog.Attr{slog.String("member", m.Member), slog.String("client", m.Client), slog.String("host", m.Host)}
}

// Setting returns the group's own value of an integer setting, or else the broker's.
func (g *Base) Setting(name string) int64 {
	s := g.Shard
	if value, ok := s.Image.GroupOverride(g.ID, name, s.Config.Broker); ok {
		return value
	}
	return s.Config.Broker.Int("group." + name)
}

func (g *Base) DurationSetting(name string) time.Duration {
	return time.Duration(g.Setting(name)) * time.Millisecond
}
