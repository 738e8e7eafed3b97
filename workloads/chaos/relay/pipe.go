package relay

import (
	"encoding/binary"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ackDelay is the latency of an acknowledgement on a pipe. Without it, a loop of synchronous writes would never let
// fake time advance. Other responses are not delayed: the sarama client awaits them under a mutex, which can stop
// fake time, so the delay might never end.
const ackDelay = time.Millisecond

// ForwardPipe connects a client in memory to a broker. near and far are the ends of a pipe: ForwardPipe returns
// near, wrapped, for the client, and relays between far and broker in the background.
func (c *Client) ForwardPipe(near, far, broker net.Conn) net.Conn {
	l := &link{client: c, ackDelay: ackDelay, turn: make(chan struct{}, 1)}
	l.start(c.ctx, far, broker)
	return groupConn{near, l}
}

// groupConn is a client's connection on which a Heartbeat or OffsetCommit request is written only once the
// previous one has its response. kafka-go sends them from two goroutines, and the second would wait for the
// first under a mutex, which stops the fake time of testing/synctest. Here the second waits on a channel instead,
// which does not. Nothing is lost by that, because a broker responds in order anyway.
//
// link.turn is a semaphore for one such request. Write acquires it, and the relay releases it with endTurn when
// the response arrives.
type groupConn struct {
	net.Conn
	link *link
}

// takesTurns reports whether a request must hold link.turn.
func takesTurns(key kmsg.Key) bool { return key == kmsg.Heartbeat || key == kmsg.OffsetCommit }

func (c groupConn) Write(p []byte) (int, error) {
	isFrame := len(p) >= requestHeaderBytes && int(binary.BigEndian.Uint32(p)) == len(p)-prefixBytes
	if isFrame && takesTurns(kmsg.Key(binary.BigEndian.Uint16(p[prefixBytes:]))) {
		select {
		case c.link.turn <- struct{}{}:
		case <-c.link.open.Done(): // the write fails
		}
	}
	return c.Conn.Write(p)
}

// Close also ends a Write that waits for the turn of a held request.
func (c groupConn) Close() error {
	defer c.link.end()
	return c.Conn.Close()
}

// endTurn lets the next request be written.
func (l *link) endTurn() {
	select {
	case <-l.turn:
	default: // Write did not acquire the turn, because the request was written in several parts
	}
}
