package peer

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
)

// logRepeatInterval is how often an unchanged problem is logged again.
const logRepeatInterval = time.Minute

// link drives a transport.Link, the state machine of one connection to a peer, over successive sockets.
type link struct {
	client *Client
	peer   wire.Peer
	kind   wire.Link
	dialer *peerDialer

	mu           sync.Mutex
	state        *transport.Link
	conn         net.Conn        // nil while disconnected
	idleSocket   syscall.RawConn // that of conn while the writer waits, if it is plain TCP; otherwise nil
	unsent       []byte          // what writeDirectly has left for the writer
	readDeadline clock.Instant   // conn's read deadline
	writable     sync.Cond       // wakes the writer, or run before the first dial
	interrupt    *time.Timer     // ends the context of the latest backoff or dial; nil before the first
	failure      linkFailure

	// lastLoggedErr is the last connection error that was logged, at loggedAt. Only run uses them.
	lastLoggedErr string
	loggedAt      time.Time
}

func newLink(c *Client, to wire.Peer, kind wire.Link, dialer *peerDialer) *link {
	rng := rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	l := &link{client: c, peer: to, kind: kind, state: transport.NewLink(transport.LinkConfig(c.cfg), c.self, to, kind, rng)}
	l.dialer = dialer
	l.writable.L = &l.mu
	return l
}

// call writes a request, or queues it for the writer. If the link is down or full, it posts the failure to the node
// instead.
func (l *link) call(id broker.CallID, req kmsg.Request) {
	l.mu.Lock()
	failure := l.state.Call(id, req, l.client.now())
	l.updateReadDeadline()
	written := failure == nil && l.writeDirectly()
	l.mu.Unlock()
	if failure != nil {
		l.client.post(failure)
	} else if !written {
		l.writable.Signal()
	}
}

// updateReadDeadline moves the socket's read deadline earlier, to the state machine's next timeout, so that the
// reader wakes to check it. The caller holds mu.
func (l *link) updateReadDeadline() {
	if at := l.state.Deadline(); l.conn != nil && at < l.readDeadline {
		l.readDeadline = at
		l.conn.SetReadDeadline(l.client.start.Add(time.Duration(at))) // if this fails, so does the read
	}
}

// peerConnected passes on the hello of an inbound connection, which may shorten whatever the link waits for.
func (l *link) peerConnected(hello *wire.PeerHello) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.state.Deadline()
	l.state.PeerConnected(hello)
	l.updateReadDeadline()
	if at := l.state.Deadline(); at < before && l.interrupt != nil {
		l.interrupt.Reset(at.Sub(l.client.now()))
	}
}

// interruptible returns a context that peerConnected can end, and the function that releases it. The caller holds mu.
func (l *link) interruptible(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(math.MaxInt64, cancel)
	l.interrupt = timer
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

func (l *link) connected() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.Up()
}

// run keeps the link connected until ctx ends.
func (l *link) run(ctx context.Context) {
	// The end of ctx must wake awaitBackoff.
	stop := context.AfterFunc(ctx, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.writable.Signal()
	})
	defer stop()
	// When run returns, fail any calls that still wait for the first dial.
	defer l.disconnect(transport.ErrClosed, false /* reset */)
	for l.awaitBackoff(ctx) {
		stopWatching := func() {}
		err := l.connect(ctx, func() {
			// The handshake has succeeded, so the next failure is logged afresh. Of the links to one peer,
			// only the control link logs and watches for a duplicate node id.
			l.lastLoggedErr = ""
			if l.kind == wire.LinkControl {
				l.client.log.Info("connected to peer", slog.Int("peer", int(l.peer.ID)), slog.String("address", l.peer.String()))
				stopWatching = l.watchDuplicate(ctx)
			}
		})
		// These errors come from the peer's machine, and mean that its process has probably ended.
		reset := errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
		if ctx.Err() == nil {
			l.logDisconnect(err, l.connected())
		}
		l.disconnect(err, reset && ctx.Err() == nil)
		stopWatching()
	}
}

// disconnect fails the outstanding calls and schedules the next dial. reset means that the peer refused or reset
// the connection; the node may then also be told that the peer is down.
func (l *link) disconnect(cause error, reset bool) {
	l.mu.Lock()
	l.failure = linkFailure{cause, l.state.Up(), time.Now()}
	events := l.state.Disconnect(l.client.now(), cause, reset)
	l.mu.Unlock()
	if len(events) > 0 {
		l.client.post(events...)
	}
}

// awaitBackoff waits until it is time to dial, and reports false if ctx ends.
func (l *link) awaitBackoff(ctx context.Context) bool {
	for ctx.Err() == nil {
		l.mu.Lock()
		// A link that connects on demand has no time to dial until its first call.
		for l.state.Deadline() == clock.Never && ctx.Err() == nil {
			l.writable.Wait()
		}
		dial, _ := l.state.Expire(l.client.now()) // a link that is down cannot time out
		if dial {
			l.mu.Unlock()
			return true
		}
		at := l.state.Deadline()
		backoffCtx, release := l.interruptible(ctx)
		l.mu.Unlock()
		sleep(backoffCtx, at.Sub(l.client.now()))
		release()
	}
	return false
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// logDisconnect logs why a connection or an attempt ended. wasUp says that the handshake had completed. Attempts
// that keep failing with the same error are logged once per logRepeatInterval.
func (l *link) logDisconnect(err error, wasUp bool) {
	log := l.client.log.With(slog.Int("peer", int(l.peer.ID)), slog.String("link", l.kind.String()),
		slog.String("address", l.peer.String()), slog.Any("err", err))
	err = withoutAddresses(err)
	switch {
	case wasUp && errors.Is(err, transport.ErrTimeout):
		log.Warn("request to peer timed out")
	case wasUp && (errors.Is(err, wire.ErrMalformed) || errors.Is(err, wire.ErrFrameSize)):
		log.Error("invalid response from peer")
	case wasUp:
		log.Debug("disconnected from peer")
	case err.Error() != l.lastLoggedErr || time.Since(l.loggedAt) >= logRepeatInterval:
		l.lastLoggedErr = err.Error()
		l.loggedAt = time.Now()
		level := slog.LevelDebug
		if l.kind == wire.LinkControl { // one warning per peer
			level = slog.LevelWarn
		}
		log.Log(context.Background(), level, "cannot connect to peer")
	}
}
