package tcp

import (
	"container/list"
	"fmt"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/internal/handshakes"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
	"github.com/pawlbroker/pawl/internal/sys/remedy"
)

// Listener is a listening socket with its settings. Only Socket or Acceptor is required.
type Listener struct {
	Socket *net.TCPListener
	// Acceptor, if set, replaces Socket. Its connections need not be TCP sockets.
	Acceptor net.Listener
	Security *security.Listener
	// Self is this node's handshake, and is set on the peer listener. Peers are still served after Shutdown, until Close,
	// because the node needs them to hand over leadership.
	Self *wire.PeerHello
	// Host and Port are the advertised address. Without a Port it is the one that the
	// client connected to.
	Host string
	Port int32
	// Limits returns, for each new client, the limits that all client listeners share:
	// the connections from its address, and new connections per second. On the peer
	// listener only the first applies, and only to clients.
	Limits func(address string) (perAddress, perSecond int)
	// AddressRate, if set, returns the new connections per second that an address may open, or 0 for any number.
	AddressRate func(address string) int
	// MaxConnections, if set, is called for each new client and replaces Config.MaxConnections.
	MaxConnections func() int
	// Image, if set, returns the latest metadata, which tells which Metadata requests need much memory.
	Image func() metadata.Image
	// PeerConnected, if set, is called with the hello of each node that connects. It must not block.
	PeerConnected func(*wire.PeerHello)
}

// ListenerStats counts a listener's connections. All but Open are cumulative.
type ListenerStats struct {
	Name                     string
	Open, Accepted, Rejected int64
	// Authenticated counts completed TLS or SASL handshakes. Failed counts the connections
	// closed because one failed or timed out, or because their session expired.
	Authenticated, Reauthenticated, Failed int64
}

// listener is a Listener that is being served.
type listener struct {
	Listener
	// stopping is set when the listener must stop reading requests.
	stopping *atomic.Bool // Server.clientsStopping for a client listener, Server.peersStopping for the peer listener

	handshakes handshakes.Queue // of a client listener
	proxied    chan struct{}    // a semaphore for the connections in acceptProxied
	accepting  sync.Mutex       // lets one of those at a time into accept

	// These fields are guarded by Server.mu.
	stats      ListenerStats
	pending    list.List   // of the *conn that have yet to authenticate, oldest first
	acceptRate rateLimiter // for the listener's own limit on new connections per second
}

func (s *Server) newListener(cfg Listener) *listener {
	if cfg.Acceptor == nil {
		cfg.Acceptor = cfg.Socket
	}
	if cfg.Security == nil {
		cfg.Security = &security.Listener{Name: string(security.Plaintext), Protocol: security.Plaintext}
	}
	if cfg.Self != nil {
		return &listener{Listener: cfg, stopping: &s.peersStopping, stats: ListenerStats{Name: security.PeerLabel}}
	}
	return &listener{
		Listener: cfg, stopping: &s.clientsStopping, stats: ListenerStats{Name: cfg.Security.Name},
		handshakes: handshakes.NewQueue(), proxied: make(chan struct{}, max(cfg.Security.MaxPending, 1)),
	}
}

// ListenerStats returns the counters of the listeners that are served, in any order.
func (s *Server) ListenerStats() (all []ListenerStats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := range s.listeners {
		all = append(all, l.stats)
	}
	return all
}

// Clients returns the number of connections that count against max.connections, and the address that has the most.
func (s *Server) Clients() (total int, busiest string, fromBusiest int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for address, n := range s.byAddress {
		if n > fromBusiest || n == fromBusiest && address < busiest {
			busiest, fromBusiest = address, n
		}
	}
	return s.state.Clients(), busiest, fromBusiest
}

// rateLimiter limits the rate of events, and allows a burst of one second's worth. due is when the events so far
// would have ended if they had been evenly spaced.
type rateLimiter struct{ due clock.Instant }

// reserve records an event and returns how long it must wait, which is zero or negative within the burst. A
// rate of zero is unlimited.
func (p *rateLimiter) reserve(now clock.Instant, perSecond int) time.Duration {
	if perSecond == 0 {
		return 0
	}
	p.due = max(p.due, now).Add(time.Second / time.Duration(perSecond))
	return p.due.Sub(now) - time.Second
}

// evictAfter is how long a connection may take to authenticate while the listener is at its limit of
// pending authentications. Silent connections therefore cannot block new ones, and a burst of real ones
// only queues.
const evictAfter = time.Second

// throttleAccept delays a new connection for the rate limits, and until its listener has room for another
// unauthenticated one. To make room it closes the oldest that has taken longer than evictAfter. perSecond is
// the rate that all client listeners share. It blocks the accept loop, so later connections wait in the
// kernel's backlog.
func (s *Server) throttleAccept(c *conn, perSecond int) {
	l := c.listener
	s.mu.Lock()
	// A client above the connection limits is about to be rejected, and must not delay or replace others.
	if !c.isPeer && s.checkLimits(c) != nil {
		s.mu.Unlock()
		return
	}
	sharedDelay := s.acceptRate.reserve(s.now(), perSecond)
	_, listenerRate := l.Security.Limits()
	listenerDelay := l.acceptRate.reserve(s.now(), listenerRate)
	s.mu.Unlock()
	if max(sharedDelay, listenerDelay, c.quotaDelay) > 0 {
		remedy.ConnectionRate.Add(1)
	}
	time.Sleep(max(sharedDelay, listenerDelay))

	oldest, took := s.oldestIfFull(l)
	if oldest != nil {
		remedy.PendingLogins.Add(1)
	}
	for ; oldest != nil; oldest, took = s.oldestIfFull(l) {
		// While handshakes wait for a CPU, the node is the slow side, and making room would only waste its work.
		if took < evictAfter || len(l.handshakes) > 0 {
			time.Sleep(acceptRetryDelay)
		} else {
			oldest.abortAuthentication()
		}
	}
}

// oldestIfFull returns the oldest unauthenticated connection if the listener is at its limit of those, and
// otherwise nil.
func (s *Server) oldestIfFull(l *listener) (oldest *conn, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.pending.Len() < max(l.Security.MaxPending, 1) {
		return nil, 0
	}
	oldest = l.pending.Front().Value.(*conn)
	return oldest, oldest.pendingFor()
}

func (l *listener) limitsOf(address string) (perAddress, perSecond int) {
	if l.Limits == nil {
		return math.MaxInt, 0
	}
	return l.Limits(address)
}

// checkLimits rejects a client above the connection limits. The caller holds mu.
func (s *Server) checkLimits(c *conn) error {
	listenerLimit, _ := c.listener.Security.Limits()
	switch {
	case s.byAddress[c.address] >= c.addressLimit:
		return fmt.Errorf("%w: max.connections.per.ip is %d for this address", transport.ErrLimit, c.addressLimit)
	case listenerLimit > 0 && c.listener.stats.Open >= int64(listenerLimit):
		return fmt.Errorf("%w: max.connections is %d for this listener", transport.ErrLimit, listenerLimit)
	}
	return nil
}

// admitClient applies the client connection limits to a connection on the peer listener that turns out to
// be a client's, and reports whether its principal is a node or a super user. The caller holds Server.mu.
func (c *conn) admitClient(principal wire.Principal) (privileged bool, err error) {
	if err := c.server.checkLimits(c); err != nil {
		c.listener.stats.Rejected++
		return false, err
	}
	c.server.countClient(c)
	return c.listener.Security.Privileged(principal.String()), nil
}

// countClient charges a connection to its address. The caller holds mu.
func (s *Server) countClient(c *conn) {
	c.counted = true
	s.openClients.Add(1)
	s.byAddress[c.address]++
}

// releaseConnCounts removes a closed connection from its listener's count and, if countClient has charged it, from that
// of its address. The caller holds mu.
func (s *Server) releaseConnCounts(c *conn) {
	c.listener.stats.Open--
	if !c.counted {
		return
	}
	s.openClients.Add(-1)
	s.byAddress[c.address]--
	if s.byAddress[c.address] == 0 {
		delete(s.byAddress, c.address)
	}
}
