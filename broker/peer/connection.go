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
	"strconv"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/transport"
	"github.com/pawlbroker/pawl/broker/wire"
)

const (
	readBufferBytes = 32 << 10
	// writeBatchBytes is how much is gathered for one write.
	writeBatchBytes = 256 << 10
	// keptBytes is the largest write buffer that is kept for reuse.
	keptBytes = 64 << 10
)

// connect dials and serves one connection until it fails or ctx ends. It calls
// onUp after the handshake.
func (l *link) connect(ctx context.Context, onUp func()) error {
	d := net.Dialer{Timeout: l.c.cfg.DialTimeout, KeepAliveConfig: keepAlive, ControlContext: tune}
	conn, err := d.DialContext(ctx, "tcp", net.JoinHostPort(l.to.Host, strconv.Itoa(int(l.to.Port))))
	if err != nil {
		return err
	}
	if l.c.handshake != nil {
		limited, cancel := context.WithTimeout(ctx, l.c.cfg.CallTimeout)
		conn, err = l.c.handshake(limited, conn, l.to.Host)
		if cancel(); err != nil {
			return err
		}
	}
	// Until connect returns, the end of ctx closes the connection, which unblocks the reader and the writer.
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	l.mu.Lock()
	l.conn, l.armed = conn, clock.Never
	l.state.Connected(l.c.now())
	l.armDeadline()
	l.mu.Unlock()

	// This goroutine reads and another writes. Whichever ends first closes the connection, and so stops the
	// other.
	written := make(chan error, 1)
	go func() {
		err := l.write(conn)
		conn.Close()
		written <- err
	}()
	err = l.read(bufio.NewReaderSize(conn, readBufferBytes), onUp)
	conn.Close()
	l.mu.Lock()
	l.conn = nil
	l.mu.Unlock()
	l.writable.Signal() // a waiting writer sees that l.conn is nil, and ends
	// If the read failed only because the writer closed the connection, the writer's error is the cause.
	if writeErr := <-written; writeErr != nil && errors.Is(err, net.ErrClosed) {
		return writeErr
	}
	return err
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
			err = l.step(onUp)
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
	l.armed = clock.Never
	l.conn.SetReadDeadline(time.Time{})
	l.armDeadline()
	_, err = l.state.Expire(l.c.now())
	return err
}

func (l *link) decode() (err error) {
	defer func() {
		if v := recover(); v != nil { // a peer must not be able to stop this node
			l.c.log.Error("decoder panicked", slog.Any("panic", v), slog.String("stack", string(debug.Stack())))
			err = fmt.Errorf("%w: panic", wire.ErrMalformed)
		}
	}()
	return l.state.Decode()
}

// step has the state machine process what was read. If that completes a response, it posts the reply to the
// node. If it completes the handshake, it wakes the writer and calls onUp.
func (l *link) step(onUp func()) error {
	l.mu.Lock()
	wasUp := l.state.Up()
	reply, err := l.state.Step(l.c.now())
	isUp := l.state.Up()
	l.armDeadline()
	l.mu.Unlock()
	if reply != nil {
		l.c.post(reply)
	} else if isUp && !wasUp {
		l.writable.Signal()
		onUp()
	}
	return err
}

// take waits for requests to write, and returns them in the memory of its argument. It returns nil once the
// reader has ended.
func (l *link) take(requests []transport.Request) []transport.Request {
	l.mu.Lock()
	defer l.mu.Unlock()
	for ; l.conn != nil; l.writable.Wait() {
		if requests = l.state.Take(requests); len(requests) > 0 {
			return requests
		}
	}
	return nil
}

// write encodes and sends queued requests until the connection ends.
func (l *link) write(conn net.Conn) error {
	var buf []byte
	for requests := l.take(nil); requests != nil; requests = l.take(requests) {
		for i, r := range requests {
			// Gather encoded requests until the buffer is large enough or this is the last one.
			if buf = r.AppendTo(buf); len(buf) < writeBatchBytes && i < len(requests)-1 {
				continue
			}
			if err := conn.SetWriteDeadline(time.Now().Add(l.c.cfg.CallTimeout)); err != nil {
				return err
			}
			if _, err := conn.Write(buf); err != nil {
				return err
			}
			if buf = buf[:0]; cap(buf) > keptBytes {
				buf = nil
			}
		}
	}
	return nil
}
