package maelstrom

import (
	"errors"
	"log/slog"
	"math"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
	"github.com/pawlbroker/pawl/maelstrom/internal/mesh"
	"github.com/pawlbroker/pawl/storage"
)

// This file handles the connections that other nodes open to this one. They carry either inter-broker
// requests or forwarded client requests.
//
// Package transport has the protocol logic, as state machines without I/O. A transport.Conn splits one
// connection's bytes into requests and queues its responses. The transport.Server applies admission control:
// when requests hold too much memory, it suspends connections until some is freed. The code here only moves
// data between these, the mesh and the broker:
//
//	requests:  mesh -> Received -> read -> the broker
//	responses: the broker -> Reply -> scheduleWrite -> writeResponses -> mesh
//
// Every step that may free memory is followed by resumeSuspended, which continues the suspended connections.

// serverConn is one inbound connection. network.mu is held when its methods are called.
type serverConn struct {
	network *peerNetwork
	id      uint64
	conn    *mesh.Conn
	state   *transport.Conn // nil if the connection was rejected
}

// newTransportServer returns the admission control of inbound connections. It limits requests only by
// memory and not by number, because all clients of another node share one connection.
func newTransportServer() *transport.Server {
	cfg := transport.DefaultConfig()
	cfg.InFlight = math.MaxInt32
	cfg.MaxDecompressed = maxDecompressedBytes
	return transport.NewServer(cfg)
}

// accept returns the handler of a new inbound connection. Responses to forwarded client requests
// may be sent in any order, because independent clients share the connection.
func (n *peerNetwork) accept(conn *mesh.Conn) mesh.Handler {
	endpoint := transport.Endpoint{Self: &n.self, Host: n.local.name, Port: peerPort, RemoteHost: conn.Peer}
	endpoint.PeerConnected = func(hello *wire.PeerHello) {
		for _, l := range n.links {
			l.state.PeerConnected(hello)
		}
	}
	// A nil Self makes this a client connection, without the inter-broker handshake.
	if conn.Kind == kindClient {
		endpoint.Self = nil
		endpoint.Port = clientPort
		endpoint.Unordered = true
	}
	n.lastConnID++
	state, err := n.server.Accept(n.lastConnID, endpoint)
	s := &serverConn{network: n, id: n.lastConnID, conn: conn, state: state}
	if err != nil {
		n.log.Warn("rejected connection", slog.String("address", conn.Peer), slog.Any("err", err))
	} else {
		n.conns[s.id] = s
	}
	return s
}

// Opened implements mesh.Handler.
func (s *serverConn) Opened() {}

// Closed implements mesh.Handler. Closing frees request memory, for which other connections may be
// waiting.
func (s *serverConn) Closed(err error) {
	s.close(err)
	s.network.resumeSuspended()
}

// Received implements mesh.Handler.
func (s *serverConn) Received(p []byte) {
	if s.state == nil {
		s.conn.Close()
		return
	}
	s.state.Feed(p)
	s.read()
	s.network.resumeSuspended()
}

// close closes the mesh connection and its state machine. It may be called repeatedly: state.Close
// reports true only once, so the broker is told only once.
func (s *serverConn) close(cause error) {
	s.conn.Close()
	if s.state == nil {
		return
	}
	if wasOpen := s.state.Close(); wasOpen {
		s.network.log.Debug("connection closed", slog.String("address", s.conn.Peer), slog.Any("err", cause))
		delete(s.network.conns, s.id)
		s.network.post(broker.ConnClosed{Conn: s.id})
	}
}

// read posts the connection's complete requests to the broker, as far as admission control
// allows.
func (s *serverConn) read() {
	for {
		var req broker.Request
		ok, err := s.state.Next(s.network.now(), &req)
		if err != nil {
			s.network.log.Error("closing connection after an invalid request", slog.String("address", s.conn.Peer), slog.Any("err", err))
			s.close(err)
		}
		if !ok {
			s.scheduleWrite()
			return
		}
		s.network.post(req)
	}
}

// scheduleWrite queues the connection for writeResponses if it has a response to send.
func (s *serverConn) scheduleWrite() {
	if s.state.Writable() {
		s.network.writable = append(s.network.writable, s)
		s.network.changed.Signal()
	}
}

// resumeSuspended continues reading the connections that were waiting for admission control and may now
// proceed.
func (n *peerNetwork) resumeSuspended() {
	for id, ok := n.server.Resumed(); ok; id, ok = n.server.Resumed() {
		if s := n.conns[id]; s != nil {
			s.read()
		}
	}
}

// Reply implements broker.Network. It passes the broker's response to the local client or to the
// inbound connection that sent the request.
func (n *peerNetwork) Reply(to wire.Caller, resp wire.Response) {
	if to.Conn == localConn {
		n.local.Reply(to, resp)
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if writable := n.server.Reply(to, resp); writable {
		n.conns[to.Conn].scheduleWrite()
	}
	n.resumeSuspended()
}

// Flush implements host.Network; responses are not batched.
func (n *peerNetwork) Flush() {}

// writeResponses sends responses until the network is closed. It has its own goroutine and releases
// mu while it encodes, because the records of a Fetch response are read from disk.
func (n *peerNetwork) writeResponses() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for !n.closed {
		if len(n.writable) == 0 {
			n.changed.Wait()
			continue
		}
		s := n.writable[0]
		n.writable = n.writable[1:]
		responses := s.state.Take(nil)
		n.mu.Unlock()
		encoded, err := encodeResponses(responses)
		n.mu.Lock()
		if n.closed {
			return
		}
		// Tell the broker that its disk failed to read a log.
		if regionErr, ok := errors.AsType[*storage.RegionError](err); ok {
			n.post(broker.ReadFailed{RegionError: regionErr})
		}
		s.conn.Send(encoded)
		mustClose := s.state.Sent(responses) // also releases the responses' memory
		if mustClose || err != nil {
			s.close(err)
		}
		s.scheduleWrite()
		n.resumeSuspended()
	}
}

func encodeResponses(responses []transport.Response) ([]byte, error) {
	var f wire.Frame
	for i := range responses {
		if err := responses[i].AppendTo(&f); err != nil {
			return nil, err
		}
	}
	return transport.Flatten(&f)
}
