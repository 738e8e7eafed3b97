package admin

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/server/admin/internal/receipt"
	"github.com/pawlbroker/pawl/broker/server/internal/handshakes"
)

const (
	// unusedAfter is how long a connection must be idle before it is evicted ahead of those of a busier client.
	unusedAfter = 5 * time.Second
	// A connection is closed if it accepts no writeChunkBytes of a response within stallTimeout, since the
	// request holds memory and slots meanwhile.
	stallTimeout    = 10 * time.Second
	writeChunkBytes = 64 << 10
)

// connectionLimit is a listener that bounds a server's connections. At the limit it closes an old one rather
// than the new one, so that idle or stalled clients cannot fail a liveness probe.
type connectionLimit struct {
	net.Listener
	limit      int
	handshakes handshakes.Queue

	mu   sync.Mutex
	open []*connection // by the time of their last change of state
}

// connection is an accepted socket, below TLS. Closing it cancels its request, which net/http does only
// once the handler has read the body, and only if no pipelined request follows.
type connection struct {
	*handshakes.Conn
	socket   *receipt.Conn
	listener *connectionLimit
	cancel   context.CancelFunc

	// These fields are guarded by listener.mu.
	client    clientID
	idleSince time.Time // zero unless it is between two requests
}

// clientID groups connections for eviction. principal is empty until a request has logged in.
type clientID struct{ host, principal string }

type connectionKey struct{}

// Accept implements net.Listener.
func (l *connectionLimit) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
	socket := receipt.Wrap(conn)
	return &connection{Conn: l.handshakes.Wrap(socket), socket: socket, listener: l, client: clientID{host: host}}, nil
}

func connectionOf(conn net.Conn) *connection {
	if secured, ok := conn.(*tls.Conn); ok {
		conn = secured.NetConn() // its Close does not write, so it cannot block
	}
	return conn.(*connection)
}

// connectionContext is the server's ConnContext hook, which runs before any other use of the connection.
func connectionContext(ctx context.Context, conn net.Conn) context.Context {
	c := connectionOf(conn)
	ctx, c.cancel = context.WithCancel(ctx)
	return context.WithValue(c.socket.Attach(ctx), connectionKey{}, c)
}

// setConnectionPrincipal records the login of a request on its connection.
func setConnectionPrincipal(r *http.Request, principal string) {
	if c, ok := r.Context().Value(connectionKey{}).(*connection); ok {
		c.listener.mu.Lock()
		defer c.listener.mu.Unlock()
		c.client.principal = principal
	}
}

// onStateChange is the server's ConnState hook. It removes the connection from open and, unless the connection
// has ended, appends it again with its new state. Only a new connection can therefore find the list full.
func (l *connectionLimit) onStateChange(conn net.Conn, state http.ConnState) {
	c := connectionOf(conn)
	c.EndHandshake() // net/http has no hook between the handshake and the first request
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.open, c); i >= 0 {
		l.open = slices.Delete(l.open, i, i+1)
	} else if state != http.StateNew {
		return // closed earlier to make room
	}
	if state == http.StateClosed || state == http.StateHijacked {
		return
	}
	if len(l.open) == l.limit {
		i := l.connectionToEvict()
		l.open[i].Close()
		l.open = slices.Delete(l.open, i, i+1)
	}
	c.idleSince = time.Time{}
	if state == http.StateIdle {
		c.idleSince = time.Now()
	}
	l.open = append(l.open, c)
}

// connectionToEvict selects an unused connection, or else one of the client that has the most: its oldest idle one, or
// else its oldest.
func (l *connectionLimit) connectionToEvict() int {
	counts := map[clientID]int{}
	maxCount := 0
	for i, c := range l.open {
		if c.isIdle() && time.Since(c.idleSince) >= unusedAfter {
			return i
		}
		counts[c.client]++
		maxCount = max(maxCount, counts[c.client])
	}
	if i := slices.IndexFunc(l.open, func(c *connection) bool { return c.isIdle() && counts[c.client] == maxCount }); i >= 0 {
		return i
	}
	return slices.IndexFunc(l.open, func(c *connection) bool { return counts[c.client] == maxCount })
}

// busy returns the number of connections that are not between two requests.
func (l *connectionLimit) busy() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.open {
		if !c.isIdle() {
			n++
		}
	}
	return n
}

func (c *connection) isIdle() bool { return !c.idleSince.IsZero() }

func (c *connection) Close() error {
	defer c.cancel()
	return c.Conn.Close()
}

// CloseWrite lets net/http deliver an error response to a client that is still sending.
func (c *connection) CloseWrite() error { return c.socket.CloseWrite() }

func (c *connection) Write(p []byte) (written int, err error) {
	for chunk := range slices.Chunk(p, writeChunkBytes) {
		stalled := time.AfterFunc(stallTimeout, func() { c.Close() }) // the write deadline belongs to net/http
		n, err := c.Conn.Write(chunk)
		stalled.Stop()
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}
