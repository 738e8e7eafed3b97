package transport

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Mute keeps a client connection from admitting requests for d (KIP-219). The host
// calls it with the Mute of each response. Responses are still sent, and requests
// that were already admitted proceed.
func (s *Server) Mute(caller wire.Caller, d time.Duration, now clock.Instant) {
	if d <= 0 {
		return
	}
	if c := s.conns[caller.Conn]; c != nil {
		c.mutedUntil = max(c.mutedUntil, addSaturating(now, d))
	}
}
