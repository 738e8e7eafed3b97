package peer

import (
	"errors"
	"maps"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/wire/transport"
)

// brokenReportPeriod is how long a broken connection is reported although the next has opened. It exceeds the time
// in which that one breaks too if the fault lasts.
const brokenReportPeriod = 15 * time.Second

// linkFailure is why a link's last connection or attempt ended.
type linkFailure struct {
	err   error // nil if there has been none
	wasUp bool
	at    time.Time
}

// Failures returns a failure for each peer that a link cannot connect to, or to which a connection has just broken.
func (c *Client) Failures() (failures []health.PeerFailure) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(c.peers)) {
		for _, l := range c.peers[node].links {
			l.mu.Lock()
			f, isUp := l.failure, l.state.Up()
			l.mu.Unlock()
			if f.isCurrent(isUp) {
				text := l.peer.String() + ": " + withoutAddresses(f.err).Error()
				failures = append(failures, health.PeerFailure{Node: int32(node), Error: text, Established: f.wasUp})
				break
			}
		}
	}
	return failures
}

// isCurrent reports whether f describes its link. A broken connection does so only once the next has opened, since
// until then the peer may be out of reach altogether.
func (f linkFailure) isCurrent(isUp bool) bool {
	if !f.wasUp {
		return f.err != nil && !isUp
	}
	timedOut := errors.Is(f.err, transport.ErrTimeout) || errors.Is(f.err, syscall.ETIMEDOUT)
	broken := timedOut || errors.Is(f.err, syscall.ECONNRESET)
	return broken && isUp && time.Since(f.at) < brokenReportPeriod
}

// withoutAddresses removes the local port, which differs each time, from a socket's error.
func withoutAddresses(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Err != nil {
		return op.Err
	}
	return err
}
