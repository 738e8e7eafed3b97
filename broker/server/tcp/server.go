// Package tcp serves a node's client and peer listeners. It moves bytes between
// sockets and the state machines of package transport, and sends log regions
// with sendfile unless a listener uses TLS.
// Outbound connections are in package peer. A peer is another node of the cluster, and the peer listener is the
// one to which peers connect.
//
// A connection has a reader goroutine, which also decodes, and a writer
// goroutine. While a request awaits admission the reader stops, so TCP applies
// backpressure to the client. Admission control bounds the memory of all requests, and the requests in flight on
// each connection.
package tcp

import (
	"bufio"
	"context"
	"errors"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/access/audit"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/server/internal/socket"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/clientlist"
	"github.com/pawlbroker/pawl/broker/wire/transport"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// maxDecodeSlots keeps the memory for decompressing produced batches from growing with the number of processors.
const maxDecodeSlots = 8

// ErrClosed means that the server was shut down or closed.
var ErrClosed = errors.New("server closed")

// Server manages the inbound connections of one node, and implements its Network.
type Server struct {
	cfg             Config
	log             *slog.Logger
	limitedLog      limitedLog            // log with a rate limit, for warnings that clients can cause
	start           time.Time             // the time of clock.Instant 0
	post            func(...broker.Event) // passes events to the node's event loop
	pool            framePool             // reusable request buffers
	decodeSlots     chan struct{}         // one slot per processor; bounds decompression memory
	clientsStopping atomic.Bool           // client requests are no longer read
	peersStopping   atomic.Bool           // peer requests are no longer read
	openClients     atomic.Int64          // the sum of byAddress
	listings        sync.Map              // its keys are the wire.Callers that have one of listingSlots
	listingSlots    chan struct{}         // a semaphore for admitListing
	workers         sync.WaitGroup        // the readers and writers of all connections

	// mu guards this group of fields. It is never held during I/O, decoding or copying.
	mu         sync.Mutex
	state      *transport.Server // the state machine: admission control and response order
	listeners  map[*listener]struct{}
	byAddress  map[string]int   // number of open client connections by IP address
	acceptRate rateLimiter      // limits the rate of new connections on all client listeners
	conns      map[uint64]*conn // open connections
	lastConnID uint64           // the latest connection id
	audit      audit.Log        // builds the audit lines of failed logins
	closedCond sync.Cond        // a connection or listener was closed

	addressRates addressRates // guarded by mu too

	// These fields belong to the event loop, and each Flush empties them.
	released []wire.Caller // arguments of Release
	replies  []reply       // arguments of Reply
	writable []*conn       // connections whose writers Flush must wake
	direct   directWriter
}

func (s *Server) now() clock.Instant { return clock.Instant(time.Since(s.start)) }

// wakeReadersAndUnlock releases mu, after waking the readers that the state machine has resumed. It replaces mu.Unlock
// after any call that may have freed request memory or completed a request.
func (s *Server) wakeReadersAndUnlock() {
	for id, ok := s.state.Resumed(); ok; id, ok = s.state.Resumed() {
		if c := s.conns[id]; c != nil {
			c.resumed.Signal()
		}
	}
	s.mu.Unlock()
}

type reply struct {
	caller wire.Caller
	resp   wire.Response
}

// New returns a server without listeners.
func New(cfg Config, log *slog.Logger) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s := &Server{
		cfg: cfg, log: log, limitedLog: limitedLog{log: log}, start: time.Now(),
		state:        transport.NewServer(transport.Config(cfg)),
		decodeSlots:  make(chan struct{}, min(runtime.GOMAXPROCS(0), maxDecodeSlots)),
		listingSlots: make(chan struct{}, maxListings),
		listeners:    map[*listener]struct{}{},
		byAddress:    map[string]int{},
		conns:        map[uint64]*conn{},
	}
	s.addressRates.limiters = map[string]rateLimiter{}
	s.closedCond.L = &s.mu
	return s, nil
}

// Serve accepts client connections on l and passes their requests to post, which must not
// block, but may call Reply and Flush. When the server is shut down or closed, it closes l and returns ErrClosed. It may
// be called for several listeners, all with the same post.
func (s *Server) Serve(l *net.TCPListener, post func(...broker.Event)) error {
	return s.ServeListener(Listener{Socket: l}, post)
}

// ConnectLocal returns an in-memory connection that behaves like an authenticated one to
// the peer listener of self, advertised as host and port.
func (s *Server) ConnectLocal(self wire.PeerHello, host string, port int32, post func(...broker.Event)) (net.Conn, error) {
	s.setPost(post)
	client, server := net.Pipe()
	if err := s.accept(s.newConn(server, s.newListener(Listener{Self: &self, Host: host, Port: port}))); err != nil {
		return nil, err
	}
	return client, nil
}

func (s *Server) setPost(post func(...broker.Event)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.post == nil { // otherwise readers may be using it
		s.post = post
	}
}

// ServeListener is Serve for a listener with settings.
func (s *Server) ServeListener(cfg Listener, post func(...broker.Event)) error {
	l := s.newListener(cfg)
	defer l.Acceptor.Close()
	s.setPost(post)
	s.mu.Lock()
	if l.stopping.Load() {
		s.mu.Unlock()
		return ErrClosed
	}
	s.listeners[l] = struct{}{}
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		delete(s.listeners, l)
		s.mu.Unlock()
		s.closedCond.Broadcast()
	}()
	var proxied sync.WaitGroup
	defer proxied.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for {
		c, err := l.Acceptor.Accept()
		switch {
		case l.stopping.Load():
			if err == nil {
				resetOnClose(c)
				c.Close()
			}
			return ErrClosed
		case errors.Is(err, net.ErrClosed):
			return err
		case err != nil: // too many open files, or the client has already disconnected
			s.limitedLog.warn("accept failed", slog.Any("err", err))
			time.Sleep(acceptRetryDelay)
		case l.isProxy(c.RemoteAddr()):
			l.proxied <- struct{}{}
			proxied.Go(func() {
				defer func() { <-l.proxied }()
				conn := s.newConn(c, l)
				conn.rejectIf(s.acceptProxied(ctx, conn))
			})
		default:
			conn := s.newConn(c, l)
			conn.rejectIf(s.accept(conn))
		}
	}
}

// rejectIf closes a new connection unless err is nil.
func (c *conn) rejectIf(err error) {
	if err == nil {
		return
	}
	if c.stopping.Load() {
		resetOnClose(c.socket)
	}
	c.socket.Close()
	c.server.limitedLog.warn("rejected connection", slog.Any("address", c.remote), slog.Any("err", err))
}

// acceptRetryDelay is the delay before Accept is retried, so that descriptors can be freed.
const acceptRetryDelay = 10 * time.Millisecond

func (s *Server) newConn(accepted net.Conn, l *listener) *conn {
	c := &conn{
		server: s, listener: l, socket: accepted, stream: accepted, stopping: l.stopping, isPeer: l.Self != nil,
		in: bufio.NewReaderSize(socket.NewReader(accepted), readBufferBytes), readDeadline: clock.Never,
		remote: accepted.RemoteAddr(), done: make(chan struct{}), budgeted: l.Self == nil && memory.IsLimited(),
	}
	c.writable.L, c.resumed.L = &s.mu, &s.mu
	c.recipient.Disconnect = c.closeStalled
	return c
}

// prepare completes a connection whose remote address is known, and returns the description that the state machine needs.
func (c *conn) prepare() (endpoint transport.Endpoint, err error) {
	s, l, accepted := c.server, c.listener, c.socket
	if tcp, ok := accepted.(*net.TCPConn); ok {
		c.tcp = tcp
		c.raw, err = tcp.SyscallConn()
	}
	if addr, ok := c.remote.(*net.TCPAddr); ok {
		c.address = addr.IP.String()
	}
	endpoint = transport.Endpoint{
		Self:          l.Self,
		Listener:      l.Security.Name,
		Host:          l.Host,
		Port:          l.Port,
		RemoteHost:    c.address,
		Alloc:         s.pool.get,
		AdmitClient:   c.admitClient,
		PeerConnected: l.PeerConnected,
	}
	// Without an advertised address, use the one that the client connected to.
	if addr, ok := accepted.LocalAddr().(*net.TCPAddr); ok && l.Port == 0 {
		endpoint.Host, endpoint.Port = addr.IP.String(), int32(addr.Port)
	}
	return endpoint, err
}

// accept applies the limits to a new connection and starts its reader and writer. It may block for the rate
// limits. A connection on the peer listener is exempt from the client limits until it turns out to be a
// client's (admitClient).
func (s *Server) accept(c *conn) error {
	l := c.listener
	endpoint, err := c.prepare()
	if err != nil {
		return err
	}
	if err := s.chargeAddress(c); err != nil {
		return err
	}
	var perSecond int
	if !c.isPeer {
		c.addressLimit, perSecond = l.limitsOf(c.address)
	}
	s.throttleAccept(c, perSecond)

	s.mu.Lock()
	defer s.mu.Unlock()
	if l.MaxConnections != nil {
		s.state.SetMaxConnections(l.MaxConnections())
	}
	if l.stopping.Load() {
		return ErrClosed
	}
	s.lastConnID++
	c.id = s.lastConnID
	c.acceptedAt = s.now()
	if !c.isPeer {
		err = s.checkLimits(c)
	}
	if err == nil {
		c.state, err = s.state.Accept(c.id, endpoint)
	}
	if err != nil {
		l.stats.Rejected++
		return err
	}

	l.stats.Accepted++
	l.stats.Open++
	if !c.isPeer {
		s.countClient(c)
	}
	s.conns[c.id] = c
	if l.Security.Protocol != security.Plaintext {
		c.beginAuthentication()
	}
	s.workers.Add(2)
	go c.read(endpoint.Host)
	go c.write()
	return nil
}

// Reply queues the response to a request until Flush. Only the event loop calls either.
func (s *Server) Reply(to wire.Caller, resp wire.Response) {
	if dirs, ok := resp.Body.(*kmsg.DescribeLogDirsResponse); ok {
		resp.Body = clientlist.Complete(dirs, s.clientConnections)
	}
	s.replies = append(s.replies, reply{to, resp})
}

// Release implements broker.Releaser: the node no longer needs the buffer of the pending Produce request c,
// so Flush may reuse it. Only the event loop calls it.
func (s *Server) Release(c wire.Caller) { s.released = append(s.released, c) }

// Flush hands the responses to their connections and writes them, or wakes each writer once.
func (s *Server) Flush() {
	if len(s.replies)+len(s.released) == 0 {
		return
	}
	s.deliver()
	for _, c := range s.writable {
		if len(s.writable) > maxDirectWrites || !c.writeDirectly() {
			c.writable.Signal()
		}
	}
	clear(s.writable)
	clear(s.replies)
	s.writable, s.replies = s.writable[:0], s.replies[:0]
}

// deliver passes the queued releases and responses to the state machine, and collects in s.writable the
// connections that now have a response to send.
func (s *Server) deliver() {
	s.mu.Lock()
	defer s.wakeReadersAndUnlock()
	for _, c := range s.released {
		s.pool.put(s.state.Release(c))
	}
	s.released = s.released[:0]
	for _, r := range s.replies {
		if r.resp.Mute > 0 { // a quota suspends the connection's further requests (KIP-219)
			s.state.Mute(r.caller, r.resp.Mute, s.now())
		}
		c := s.conns[r.caller.Conn]
		if memory.IsLimited() {
			s.holdResponse(c, r)
		}
		writable := s.state.Reply(r.caller, r.resp)
		if writable {
			s.writable = append(s.writable, c)
		}
	}
}

// Shutdown stops accepting and reading from clients, waits for the responses to the
// requests already read, and closes the connections. If ctx ends first, it closes the
// remaining ones and returns ctx's error. The node must keep handling requests meanwhile.
func (s *Server) Shutdown(ctx context.Context) error {
	s.stopReading(&s.clientsStopping)
	stop := context.AfterFunc(ctx, func() {
		s.mu.Lock() // so that the wait below cannot miss it
		defer s.mu.Unlock()
		s.closedCond.Broadcast()
	})
	defer stop()
	s.mu.Lock()
	for s.state.Usage().Clients > 0 && ctx.Err() == nil {
		s.closedCond.Wait()
	}
	remaining := s.state.Usage().Clients
	s.mu.Unlock()
	// This second call only lists the client connections that are still open.
	for _, c := range s.stopReading(&s.clientsStopping) {
		c.close()
	}
	if remaining > 0 {
		return ctx.Err()
	}
	return nil
}

// Close stops listening, closes every connection at once and waits for their
// goroutines.
func (s *Server) Close() {
	for _, stopping := range []*atomic.Bool{&s.clientsStopping, &s.peersStopping} {
		for _, c := range s.stopReading(stopping) {
			c.close()
		}
	}
	s.workers.Wait()
}

// stopReading sets stopping, which is s.clientsStopping or s.peersStopping. It closes the listeners of that
// kind, stops the readers of their connections, and returns the connections.
func (s *Server) stopReading(stopping *atomic.Bool) []*conn {
	s.mu.Lock()
	stopping.Store(true)
	conns := make([]*conn, 0, len(s.conns))
	for l := range s.listeners {
		if l.stopping == stopping {
			l.Acceptor.Close()
		}
	}
	for _, c := range s.conns {
		if c.stopping == stopping {
			conns = append(conns, c)
		}
	}
	s.mu.Unlock()
	for _, c := range conns {
		c.interrupt()
	}
	return conns
}
