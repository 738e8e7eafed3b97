// Package audit builds the lines of the audit log: failed logins, denials and administrative
// changes. They are part of the node's log, and each starts with the attribute Key.
package audit

import (
	"log/slog"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Key is the first attribute of every line. Its value is the name of the Kind.
const Key = "audit"

// maxValueBytes bounds the text that a client can put into one attribute.
const maxValueBytes = 1024

// totalLimitFactor is the ratio of the rate limit of all clients together to that of one client.
const totalLimitFactor = 10

// Kind is a class of events. Each has its own rate limit, so that a flood of one, which any
// client can cause, hides none of the others.
type Kind uint8

// The kinds.
const (
	LoginFailed Kind = iota
	Denied
	Changed
	ChangeFailed
	numKinds
)

// kindConfig is how the lines of a kind are written and limited.
type kindConfig struct {
	name, message string
	level         slog.Level
	// In each window, a client may cause maxLinesPerClient lines, and all clients totalLimitFactor times as many.
	window            time.Duration
	maxLinesPerClient int
}

var kindConfigs = [numKinds]kindConfig{
	LoginFailed:  {"login", "authentication failed", slog.LevelWarn, time.Second, 10},
	Denied:       {"denial", "authorization denied", slog.LevelInfo, time.Second, 10},
	Changed:      {"change", "administrative change", slog.LevelInfo, time.Minute, 100_000},
	ChangeFailed: {"change", "administrative change failed", slog.LevelInfo, time.Minute, 600},
}

// Line is one line of the audit log.
type Line struct {
	Level   slog.Level
	Message string
	Attrs   []slog.Attr
}

// Log applies the rate limits. The zero value is ready. It is not safe for concurrent use.
type Log struct{ windows [numKinds]rateWindow }

// rateWindow counts the lines of one kind, in total and by client, in the rate limit window that ends at
// endsAt.
type rateWindow struct {
	endsAt     clock.Instant
	total      int
	byClient   map[clientKey]int
	suppressed int // since the last line
}

type clientKey struct {
	principal wire.Principal
	address   string
}

// Line returns the line for an event, or false if the rate limit suppresses it. The next line of the same
// kind then reports how many were suppressed. Text values are copied, so they may share a request's bytes.
func (l *Log) Line(now clock.Instant, kind Kind, client wire.RequestContext, attrs ...slog.Attr) (Line, bool) {
	cfg := kindConfigs[kind]
	window := &l.windows[kind]
	key := clientKey{client.Principal, client.ClientHost}
	if now >= window.endsAt {
		window.endsAt = now.Add(cfg.window)
		window.total = 0
		window.byClient = map[clientKey]int{}
	}
	if window.total == totalLimitFactor*cfg.maxLinesPerClient || window.byClient[key] == cfg.maxLinesPerClient {
		window.suppressed++
		return Line{}, false
	}
	window.total++
	window.byClient[key]++

	if client.Listener == wire.ControllerListener {
		client.Listener = "peer" // as in metrics and failed logins
	}
	lineAttrs := append([]slog.Attr{
		slog.String(Key, cfg.name), slog.String("principal", client.Principal.String()),
		slog.String("address", client.ClientHost), slog.String("listener", client.Listener),
	}, attrs...)
	for i, a := range lineAttrs {
		if text, ok := a.Value.Any().(string); ok {
			lineAttrs[i] = slog.String(a.Key, truncate(text))
		}
	}
	if window.suppressed > 0 {
		lineAttrs = append(lineAttrs, slog.Int("suppressed", window.suppressed))
		window.suppressed = 0
	}
	return Line{cfg.level, cfg.message, lineAttrs}, true
}

// truncate returns a copy of text that is truncated to maxValueBytes.
func truncate(text string) string {
	if len(text) > maxValueBytes {
		return text[:maxValueBytes] + "..."
	}
	return strings.Clone(text)
}
