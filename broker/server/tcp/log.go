package tcp

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const logInterval = time.Second

// limitedLog writes each message at most once per logInterval, with the number
// of lines suppressed, so that clients cannot flood the log.
type limitedLog struct {
	log *slog.Logger

	mu       sync.Mutex
	messages map[string]*messageState // by message, of which there are a few constants
}

type messageState struct {
	loggedAt   time.Time
	suppressed int // lines since loggedAt
}

func (l *limitedLog) warn(msg string, attrs ...any) { l.write(slog.LevelWarn, msg, attrs...) }

func (l *limitedLog) write(level slog.Level, msg string, attrs ...any) {
	l.mu.Lock()
	state := l.messages[msg]
	if state == nil {
		state = &messageState{}
		if l.messages == nil {
			l.messages = map[string]*messageState{}
		}
		l.messages[msg] = state
	}
	now := time.Now()
	if now.Sub(state.loggedAt) < logInterval {
		state.suppressed++
		l.mu.Unlock()
		return
	}
	suppressed := state.suppressed
	state.loggedAt = now
	state.suppressed = 0
	l.mu.Unlock()
	if suppressed > 0 {
		attrs = append(attrs, slog.Int("suppressed", suppressed))
	}
	l.log.Log(context.Background(), level, msg, attrs...)
}
