package tcp

import (
	"fmt"
	"maps"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire/transport"
)

// maxAddressDelay is the longest that a connection waits for the quota of its address.
const maxAddressDelay = time.Second

// addressRates enforces connection_creation_rate (KIP-612). It keeps only the addresses of the last few seconds.
type addressRates struct {
	limiters  map[string]rateLimiter
	nextSweep clock.Instant
}

// reserve returns how long a new connection must wait, or rejects it. A rejected one uses none of the quota.
func (r *addressRates) reserve(address string, perSecond int, now clock.Instant) (time.Duration, error) {
	if now >= r.nextSweep {
		maps.DeleteFunc(r.limiters, func(_ string, l rateLimiter) bool { return l.due <= now })
		r.nextSweep = now.Add(time.Second)
	}
	limiter := r.limiters[address]
	delay := limiter.reserve(now, perSecond)
	if delay > maxAddressDelay {
		return 0, fmt.Errorf("%w: connection_creation_rate is %d for this address", transport.ErrLimit, perSecond)
	}
	r.limiters[address] = limiter
	return delay, nil
}

// chargeAddress applies the quota of a new connection's address. The delay is the reader's, so that it holds up no
// other address.
func (s *Server) chargeAddress(c *conn) (err error) {
	if c.listener.AddressRate == nil {
		return nil
	}
	perSecond := c.listener.AddressRate(c.address)
	if perSecond == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.quotaDelay, err = s.addressRates.reserve(c.address, perSecond, s.now()); err != nil {
		c.listener.stats.Rejected++
	}
	return err
}
