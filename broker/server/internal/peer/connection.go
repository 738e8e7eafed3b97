package peer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"runtime/debug"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/server/internal/socket"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
)

// This file does the socket I/O of a link, an outbound connection to another node. The protocol is in the state machine
// l.state (transport.Link), which does no I/O itself. A call is a request that awaits its response.

const (
	readBufferBytes = 32 << 10
	// writeBatchBytes is how much is gathered for one write.
	writeBatchBytes = 256 << 10
	// maxRetainedBufferBytes is the largest write buffer that is kept for reuse.
	maxRetainedBufferBytes = 64 << 10
)

// connect dials and serves one connection until it fails or ctx ends. There are two handshakes: l.client.handshake, if
// set, secures the socket, and then the state machine exchanges identities with the peer. connect calls onUp after the
// second.
func (l *link) connect(ctx context.Context, onUp func()) error {
	conn, err := l.dial(ctx)
	if err != nil {
		return err
	}
	// Until connect returns, the end of ctx closes the connection, which unblocks the reader and the writer.
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	l.mu.Lock()
	l.conn = conn
	l.readDeadline = clock.Never
	l.state.Connected(l.client.now())
	l.updateReadDeadline()
	l.mu.Unlock()

	// This goroutine reads and another writes. Whichever ends first closes the connection, and so stops the
	// other.
	writeResult := make(chan error, 1)
	go func() {
		err := l.write(conn)
		conn.Close()
		writeResult <- err
	}()
	err = l.read(bufio.NewReaderSize(socket.NewReader(conn), readBufferBytes), onUp)
	conn.Close()
	l.mu.Lock()
	l.conn, l.idleSocket, l.unsent = nil, nil, nil
	l.mu.Unlock()
	l.writable.Signal() // a waiting writer sees that l.conn is nil, and ends
	// If the read failed only because the writer closed the connection, the writer's error is the cause.
	if writeErr := <-writeResult; writeErr != nil && errors.Is(err, net.ErrClosed) {
		return writeErr
	}
	return err
}

// dial opens a connection, and runs the client's security handshake if it has one.
func (l *link) dial(ctx context.Context) (net.Conn, error) {
	l.mu.Lock()
	ctx, release := l.interruptible(ctx)
	l.mu.Unlock()
	defer release()
	conn, err := l.dialer.dial(ctx)
	if err != nil || l.client.handshake == nil {
		return conn, err
	}
	ctx, cancel := context.WithTimeout(ctx, l.client.cfg.CallTimeout)
	defer cancel()
	return l.client.handshake(ctx, conn, l.peer.Host)
}

// read drives the link's state machine with input from the connection until an error occurs.
func (l *link) read(in *bufio.Reader, onUp func()) (err error) {
	for err == nil {
		switch l.state.Need() {
		case transport.NeedInput:
			err = l.fill(in)
		case transport.NeedDecode:
			err = l.decode()
		default:
			err = l.step(in.Buffered() > 0, onUp)
		}
	}
	return err
}

// fill reads once into the link's buffer. If the read deadline passes, it lets the link check its timeouts
// instead.
func (l *link) fill(in *bufio.Reader) error {
	n, err := in.Read(l.state.Buffer())
	switch {
	case err == nil:
		return l.state.Filled(n)
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// Clear the deadline that has passed, and set the next. It may have been for a call that has completed
	// since, so only Expire can tell whether there is a timeout.
	l.readDeadline = clock.Never
	l.conn.SetReadDeadline(time.Time{})
	l.updateReadDeadline()
	_, err = l.state.Expire(l.client.now())
	return err
}

func (l *link) decode() (err error) {
	defer func() {
		if v := recover(); v != nil { // a peer must not be able to stop this node
			l.client.log.Error("decoder panicked", slog.Any("panic", v), slog.String("stack", string(debug.Stack())))
			err = fmt.Errorf("%w: panic", wire.ErrMalformed)
		}
	}()
	return l.state.Decode()
}

// step has the state machine process what was read. If that completes a response, it posts the reply to the
// node. If it completes the handshake, it wakes the writer and calls onUp.
func (l *link) step(moreInput bool, onUp func()) error {
	l.mu.Lock()
	wasUp := l.state.Up()
	reply, err := l.state.Step(l.client.now())
	isUp := l.state.Up()
	l.updateReadDeadline()
	l.mu.Unlock()
	if reply != nil && moreInput { // let the responses share a round of the event loop
		l.client.post(reply)
	} else if reply != nil {
		l.client.deliver(reply)
	} else if isUp && !wasUp {
		l.writable.Signal()
		onUp()
	}
	return err
}

// writeDirectly writes a small request of the control or fetch link without waking the writer, and reports whether
// the socket has taken all of it. The requests of other links come in bursts, which the writer joins. The caller holds mu.
func (l *link) writeDirectly() bool {
	if l.idleSocket == nil || l.kind > wire.LinkFetch || l.state.QueuedBytes() > socket.MaxWriteBytes {
		return false
	}
	buf := l.unsent
	for _, r := range l.state.Take(nil) {
		buf = r.AppendTo(buf)
	}
	l.unsent = append(buf[:0], socket.TryWrite(l.idleSocket, buf)...)
	if len(l.unsent) > 0 {
		l.idleSocket = nil
	}
	return len(l.unsent) == 0
}

// takeRequests waits for something to write: the rest of a direct write, or else requests, which it returns in the
// memory of spare. It returns neither once the reader has ended.
func (l *link) takeRequests(spare []transport.Request) (unsent []byte, requests []transport.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.conn != nil {
		if len(l.unsent) > 0 {
			unsent, l.unsent = l.unsent, nil
			return unsent, nil
		}
		if spare = l.state.Take(spare); len(spare) > 0 {
			return nil, spare
		}
		l.idleSocket = socket.Raw(l.conn)
		l.writable.Wait()
		l.idleSocket = nil
	}
	return nil, nil
}

// write encodes and sends queued requests until the connection ends.
func (l *link) write(conn net.Conn) error {
	var buf []byte
	for unsent, requests := l.takeRequests(nil); len(unsent)+len(requests) > 0; unsent, requests = l.takeRequests(requests) {
		buf = append(buf, unsent...)
		for rest := requests; len(buf)+len(rest) > 0; {
			for ; len(rest) > 0 && len(buf) < writeBatchBytes; rest = rest[1:] {
				buf = rest[0].AppendTo(buf)
			}
			if err := conn.SetWriteDeadline(time.Now().Add(l.client.cfg.CallTimeout)); err != nil {
				return err
			}
			if _, err := conn.Write(buf); err != nil {
				return err
			}
			buf = buf[:0]
			if cap(buf) > maxRetainedBufferBytes {
				buf = nil
			}
		}
	}
	return nil
}
