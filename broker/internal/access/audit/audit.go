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

// Kind is a class of events. Each has its own rate limit, so that a flood of one, which any
// client can cause, hides none of the others.
type Kind uint8

// The kinds.
const (
	LoginFailed Kind = iota
	Denied
	Changed
	ChangeFailed
	kinds
)

// rule is how the lines of a kind are written and limited.
type rule struct {
	name, message string
	level         slog.Level
	// In each window, a client may cause perClient lines, and all clients ten times as many.
	window    time.Duration
	perClient int
}

var rules = [kinds]rule{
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
type Log struct{ budgets [kinds]budget }

// budget counts the lines of one kind, in total and by client, in the rate limit window that ends at
// endsAt.
type budget struct {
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
	r, b, key := rules[kind], &l.budgets[kind], clientKey{client.Principal, client.ClientHost}
	if now >= b.endsAt {
		b.endsAt, b.total, b.byClient = now.Add(r.window), 0, map[clientKey]int{}
	}
	if b.total == 10*r.perClient || b.byClient[key] == r.perClient {
		b.suppressed++
		return Line{}, false
	}
	b.total++
	b.byClient[key]++
	if client.Listener == wire.ControllerListener {
		client.Listener = "peer" // as in metrics and failed logins
	}
	all := append([]slog.Attr{
		slog.String(Key, r.name), slog.String("principal", client.Principal.String()),
		slog.String("address", client.ClientHost), slog.String("listener", client.Listener),
	}, attrs...)
	for i, a := range all {
		if text, ok := a.Value.Any().(string); ok {
			all[i] = slog.String(a.Key, clip(text))
		}
	}
	if b.suppressed > 0 {
		all, b.suppressed = append(all, slog.Int("suppressed", b.suppressed)), 0
	}
	return Line{r.level, r.message, all}, true
}

// clip returns a copy of text that is truncated to maxValueBytes.
func clip(text string) string {
	if len(text) > maxValueBytes {
		return text[:maxValueBytes] + "..."
	}
	return strings.Clone(text)
}
