package standalone

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/pawlbroker/pawl/broker/access/audit"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// logLevel is the lowest level that the broker logs, which can be changed at run time. While it is nil, the
// handler that the broker was started with decides.
type logLevel struct{ level atomic.Pointer[slog.Level] }

// set takes a validated Log4j level.
func (l *logLevel) set(name string) {
	level := map[string]slog.Level{
		"TRACE": slog.LevelDebug, "DEBUG": slog.LevelDebug, "INFO": slog.LevelInfo,
		"WARN": slog.LevelWarn, "ERROR": slog.LevelError, "FATAL": slog.LevelError,
	}[name]
	l.level.Store(&level)
}

// withLogLevel returns a logger whose level can be changed, starting at pawl.log.level.
func withLogLevel(log *slog.Logger, cfg metadata.BrokerConfig) (*slog.Logger, *logLevel) {
	const key = "pawl.log.level"
	level := new(logLevel)
	if _, ok := cfg.StaticValue(key); ok {
		level.set(cfg.Text(key))
	}
	return slog.New(levelHandler{log.Handler(), level}), level
}

// Logger returns the logger given to Start, filtered by the level of the broker logger.
func (b *Broker) Logger() *slog.Logger { return b.log }

// levelHandler applies a logLevel in place of the level of the handler that it wraps. Raising the level does
// not suppress the audit log.
type levelHandler struct {
	slog.Handler
	override *logLevel
}

// Enabled accepts a line at or above the override, and defers to the wrapped handler if there is no override.
// It also defers for a line of INFO or above that is below the override, because the line may belong to the
// audit log. Handle drops those that do not.
func (h levelHandler) Enabled(ctx context.Context, level slog.Level) bool {
	minLevel := h.override.level.Load()
	switch {
	case minLevel != nil && level >= *minLevel:
		return true
	case minLevel == nil || level >= slog.LevelInfo:
		return h.Handler.Enabled(ctx, level)
	}
	return false
}

// Handle applies the level to all lines but those of the audit log.
func (h levelHandler) Handle(ctx context.Context, r slog.Record) error {
	minLevel := h.override.level.Load()
	isAudit := false
	// An audit line has audit.Key as its first attribute.
	r.Attrs(func(first slog.Attr) bool {
		isAudit = first.Key == audit.Key
		return false
	})
	if minLevel != nil && r.Level < *minLevel && !isAudit {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h levelHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return levelHandler{h.Handler.WithAttrs(attrs), h.override}
}

func (h levelHandler) WithGroup(name string) slog.Handler {
	return levelHandler{h.Handler.WithGroup(name), h.override}
}
