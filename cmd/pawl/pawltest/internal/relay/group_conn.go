package relay

import (
	"encoding/binary"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"
)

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
	if isFrame && takesTurns(requestKey(p)) {
		select {
		case c.link.turn <- struct{}{}:
		case <-c.link.ended: // the write fails
		}
	}
	return c.Conn.Write(p)
}

// endTurn lets the next request be written.
func (l *link) endTurn() {
	select {
	case <-l.turn:
	default: // Write did not acquire the turn, because the request was written in several parts
	}
}
