package maelstrom

import (
	"errors"
	"log/slog"
	"math"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/transport"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/maelstrom/mesh"
	"github.com/pawlbroker/pawl/storage"
)

// serverConn connects an inbound mesh connection to its state machine.
type serverConn struct {
	c     *carrier
	id    uint64
	conn  *mesh.Conn
	state *transport.Conn // nil if the connection was rejected
}

// newServer limits client requests only by memory, because all clients of a
// node share one connection. For the same reason their responses are unordered.
func newServer() *transport.Server {
	cfg := transport.DefaultConfig()
	cfg.InFlight, cfg.MaxDecompressed = math.MaxInt32, maxDecompressed
	return transport.NewServer(cfg)
}

func (r *carrier) accept(conn *mesh.Conn) mesh.Handler {
	e := transport.Endpoint{Self: &r.self, Host: r.local.name, Port: peerPort, RemoteHost: conn.Peer}
	if conn.Kind == kindClient {
		e.Self, e.Port, e.Unordered = nil, clientPort, true
	}
	r.last++
	state, err := r.server.Accept(r.last, e)
	s := &serverConn{c: r, id: r.last, conn: conn, state: state}
	if err != nil {
		r.log.Warn("rejected connection", slog.String("address", conn.Peer), slog.Any("err", err))
	} else {
		r.conns[s.id] = s
	}
	return s
}

// Opened implements mesh.Handler.
func (s *serverConn) Opened() {}

// Closed implements mesh.Handler.
func (s *serverConn) Closed(err error) {
	s.close(err)
	s.c.resume()
}

// Received implements mesh.Handler.
func (s *serverConn) Received(p []byte) {
	if s.state == nil {
		s.conn.Close()
		return
	}
	s.state.Feed(p)
	s.read()
	s.c.resume()
}

func (s *serverConn) close(cause error) {
	if s.conn.Close(); s.state != nil && s.state.Close() {
		s.c.log.Debug("connection closed", slog.String("address", s.conn.Peer), slog.Any("err", cause))
		delete(s.c.conns, s.id)
		s.c.post(broker.ConnClosed{Conn: s.id})
	}
}

func (s *serverConn) read() {
	for {
		var req broker.Request
		ok, err := s.state.Next(s.c.now(), &req)
		if err != nil {
			s.c.log.Error("closing connection after an invalid request", slog.String("address", s.conn.Peer), slog.Any("err", err))
			s.close(err)
		}
		if !ok {
			s.scheduleWrite()
			return
		}
		s.c.post(req)
	}
}

func (s *serverConn) scheduleWrite() {
	if s.state.Writable() {
		s.c.writable = append(s.c.writable, s)
		s.c.some.Signal()
	}
}

// resume reads the connections whose requests were admitted.
func (r *carrier) resume() {
	for id, ok := r.server.Resumed(); ok; id, ok = r.server.Resumed() {
		if s := r.conns[id]; s != nil {
			s.read()
		}
	}
}

// Reply implements broker.Network.
func (r *carrier) Reply(to wire.Caller, resp wire.Response) {
	if to.Conn == localConn {
		r.local.Reply(to, resp)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.server.Reply(to, resp) {
		r.conns[to.Conn].scheduleWrite()
	}
	r.resume()
}

// Flush implements host.Network; responses are not batched.
func (r *carrier) Flush() {}

// writeResponses sends responses until the carrier is closed.
func (r *carrier) writeResponses() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for !r.over {
		if len(r.writable) == 0 {
			r.some.Wait()
			continue
		}
		s := r.writable[0]
		r.writable = r.writable[1:]
		responses := s.state.Take(nil)
		r.mu.Unlock()
		p, err := encode(responses) // reads files
		r.mu.Lock()
		if r.over {
			return
		}
		if e := (*storage.RegionError)(nil); errors.As(err, &e) {
			r.post(broker.ReadFailed{RegionError: e})
		}
		s.conn.Send(p)
		if last := s.state.Sent(responses); last || err != nil {
			s.close(err)
		}
		s.scheduleWrite()
		r.resume()
	}
}

func encode(responses []transport.Response) ([]byte, error) {
	var f wire.Frame
	for i := range responses {
		if err := responses[i].AppendTo(&f); err != nil {
			return nil, err
		}
	}
	return transport.Flatten(&f)
}
