package tcp

import (
	"log/slog"
	"sync"
	"time"
)

const logInterval = time.Second

// limitedLog writes each message at most once per logInterval, with the number
// of lines suppressed, so that clients cannot flood the log.
type limitedLog struct {
	log *slog.Logger

	mu    sync.Mutex
	kinds map[string]*kind // by message, of which there are a few constants
}

type kind struct {
	last time.Time
	more int // lines suppressed since last
}

func (c *limitedLog) warn(msg string, attrs ...any) {
	c.mu.Lock()
	k := c.kinds[msg]
	if k == nil {
		k = &kind{}
		if c.kinds == nil {
			c.kinds = map[string]*kind{}
		}
		c.kinds[msg] = k
	}
	now := time.Now()
	if now.Sub(k.last) < logInterval {
		k.more++
		c.mu.Unlock()
		return
	}
	more := k.more
	k.last, k.more = now, 0
	c.mu.Unlock()
	if more > 0 {
		attrs = append(attrs, slog.Int("suppressed", more))
	}
	c.log.Warn(msg, attrs...)
}
