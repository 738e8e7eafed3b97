package kerberos

import (
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/access/gate"
)

const (
	// replayWindow is the longest time for which one authenticator is acceptable.
	replayWindow = 2 * maxClockSkew
	// These bound the logins in one replayWindow. One principal alone cannot lock the others out.
	maxLogins             = 1_000_000
	maxLoginsPerPrincipal = maxLogins / 4
)

// ReplayCache remembers each accepted authenticator for at least replayWindow. The zero value is empty. It is safe for
// concurrent use.
type ReplayCache struct {
	mu                sync.Mutex
	since             time.Time // the start of the current window
	current, previous map[[16]byte]bool
	logins            map[string]int // in the current window, by principal
}

func (c *ReplayCache) add(client string, authenticator []byte, now time.Time) error {
	sum := sha256.Sum256(authenticator)
	digest := [16]byte(sum[:])
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.since) > replayWindow {
		c.since, c.previous = now, c.current
		c.current, c.logins = map[[16]byte]bool{}, map[string]int{}
	}
	switch {
	case c.current[digest] || c.previous[digest]:
		return fmt.Errorf("%w: the authenticator is a replay", gate.ErrUnavailable)
	case len(c.current) >= maxLogins || c.logins[client] >= maxLoginsPerPrincipal:
		return fmt.Errorf("%w: too many Kerberos logins within %v", gate.ErrUnavailable, replayWindow)
	}
	c.current[digest] = true
	c.logins[client]++
	return nil
}
