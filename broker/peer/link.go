package peer

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/transport"
	"github.com/pawlbroker/pawl/broker/wire"
)

// logRepeatInterval is how often an unchanged problem is logged again.
const logRepeatInterval = time.Minute

// link drives a transport.Link, the state machine of one connection to a peer, over successive sockets.
type link struct {
	c    *Carrier
	to   wire.Peer
	kind wire.Link

	mu       sync.Mutex
	state    *transport.Link
	conn     net.Conn      // nil while disconnected
	armed    clock.Instant // conn's read deadline
	writable sync.Cond     // wakes the writer, or run before the first dial

	// failure is the last connection error that was logged, at loggedAt. Only run uses them.
	failure  string
	loggedAt time.Time
}

func newLink(c *Carrier, to wire.Peer, kind wire.Link) *link {
	rng := rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	l := &link{c: c, to: to, kind: kind, state: transport.NewLink(transport.LinkConfig(c.cfg), c.self, to, kind, rng)}
	l.writable.L = &l.mu
	return l
}

// call queues a request for the writer. If the link is down or full, it posts the failure to the node
// instead.
func (l *link) call(id broker.CallID, req kmsg.Request) {
	l.mu.Lock()
	failed := l.state.Call(id, req, l.c.now())
	l.armDeadline()
	l.mu.Unlock()
	if failed != nil {
		l.c.post(failed)
	} else {
		l.writable.Signal()
	}
}

// armDeadline moves the socket's read deadline earlier, to the state machine's next timeout, so that the
// reader wakes to check it. The caller holds mu.
func (l *link) armDeadline() {
	if at := l.state.Deadline(); l.conn != nil && at < l.armed {
		l.armed = at
		l.conn.SetReadDeadline(l.c.start.Add(time.Duration(at))) // if this fails, so does the read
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
	defer context.AfterFunc(ctx, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.writable.Signal()
	})()
	// When run returns, fail any calls that still wait for the first dial.
	defer l.disconnect(transport.ErrClosed, false)
	for l.awaitBackoff(ctx) {
		stopWatching := func() {}
		err := l.connect(ctx, func() {
			// The handshake has succeeded, so the next failure is logged afresh. Of the links to one peer,
			// only the control link logs and watches for a duplicate node id.
			if l.failure = ""; l.kind == wire.LinkControl {
				l.c.log.Info("connected to peer", slog.Int("peer", int(l.to.ID)), slog.String("address", l.to.String()))
				stopWatching = l.watchDuplicate(ctx)
			}
		})
		// These errors come from the peer's machine, and mean that its process has probably ended.
		reset := errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
		if ctx.Err() == nil {
			l.report(err, l.connected())
		}
		l.disconnect(err, reset && ctx.Err() == nil)
		stopWatching()
	}
}

// disconnect fails the outstanding calls and schedules the next dial. With reset, it may also tell the node
// that the peer is down.
func (l *link) disconnect(cause error, reset bool) {
	l.mu.Lock()
	events := l.state.Disconnect(l.c.now(), cause, reset)
	l.mu.Unlock()
	if len(events) > 0 {
		l.c.post(events...)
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
		dial, _ := l.state.Expire(l.c.now()) // a link that is down cannot time out
		at := l.state.Deadline()
		l.mu.Unlock()
		if dial {
			return true
		}
		sleep(ctx, at.Sub(l.c.now()))
	}
	return false
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// report logs why a connection or an attempt ended. wasUp says that the handshake had completed. Attempts
// that keep failing with the same error are logged once per logRepeatInterval.
func (l *link) report(err error, wasUp bool) {
	log := l.c.log.With(slog.Int("peer", int(l.to.ID)), slog.String("link", l.kind.String()), slog.String("address", l.to.String()), slog.Any("err", err))
	if op := (*net.OpError)(nil); errors.As(err, &op) && op.Err != nil {
		err = op.Err // without the local port, which differs each time
	}
	switch {
	case wasUp && errors.Is(err, transport.ErrTimeout):
		log.Warn("request to peer timed out")
	case wasUp && (errors.Is(err, wire.ErrMalformed) || errors.Is(err, wire.ErrFrameSize)):
		log.Error("invalid response from peer")
	case wasUp:
		log.Debug("disconnected from peer")
	case err.Error() != l.failure || time.Since(l.loggedAt) >= logRepeatInterval:
		l.failure, l.loggedAt = err.Error(), time.Now()
		level := slog.LevelDebug
		if l.kind == wire.LinkControl { // one warning per peer
			level = slog.LevelWarn
		}
		log.Log(context.Background(), level, "cannot connect to peer")
	}
}
