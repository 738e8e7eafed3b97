// Package relay forwards Kafka frames between clients and brokers, and loses chosen ones. It loses a frame as
// TCP can: together with its connection. It never changes or repeats one. An acknowledgement is the response to
// Produce, OffsetCommit, TxnOffsetCommit or EndTxn.
//
// A relay may run in the fake time of testing/synctest, which advances only while all goroutines are blocked, and
// not while one waits for a mutex.
package relay

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ackDelay is the latency of an acknowledgement. Without it, a loop of synchronous writes would never let fake time
// advance. Other responses are not delayed: the sarama client awaits them under a mutex, which can stop fake time, so
// the delay might never end.
const ackDelay = time.Millisecond

// Loss says which frames a relay loses.
type Loss int

const (
	// None loses nothing.
	None Loss = iota
	// Acks loses the next acknowledgement on each connection that is open, after the broker has applied the
	// request. New connections are spared, so that retries succeed.
	Acks
	// Commits loses every OffsetCommit request before it reaches the broker.
	Commits
)

// Relay forwards any number of connections. The zero value is ready to use.
type Relay struct {
	workers sync.WaitGroup

	mu       sync.Mutex
	loss     Loss
	lost     int // frames since the last SetLoss
	links    int // connections so far, which also numbers them
	oldLinks int // the value of links at the last SetLoss; connections with higher numbers are new
}

// SetLoss replaces the loss, and returns how many frames the previous one has lost.
func (r *Relay) SetLoss(loss Loss) (lost int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	lost = r.lost
	r.loss, r.lost, r.oldLinks = loss, 0, r.links
	return lost
}

// Forward connects a client to a broker. near and far are the ends of a pipe: Forward returns near, wrapped, for
// the client, and relays between far and broker in the background. When either of those ends, it closes the other.
func (r *Relay) Forward(near, far, broker net.Conn) net.Conn {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.links++
	l := &link{relay: r, number: r.links, turn: make(chan struct{}, 1), ended: make(chan struct{}), pending: map[uint32]kmsg.Key{}}
	r.workers.Go(func() { copyFrames(broker, far, l.passRequest) })
	r.workers.Go(func() {
		defer close(l.ended)
		copyFrames(far, broker, l.passResponse)
	})
	return groupConn{near, l}
}

// Wait waits until all connections have ended.
func (r *Relay) Wait() { r.workers.Wait() }

// link is the state of one connection.
type link struct {
	relay   *Relay
	number  int
	turn    chan struct{}       // held while a Heartbeat or OffsetCommit awaits its response; see groupConn
	ended   chan struct{}       // closed when the connection has ended
	pending map[uint32]kmsg.Key // the requests by correlation id; guarded by Relay.mu
}

// A request begins with its size, key, version and correlation id, and a response with its size and correlation id.
const prefixBytes, requestIDAt, requestHeaderBytes = 4, 8, 12

func requestKey(frame []byte) kmsg.Key { return kmsg.Key(binary.BigEndian.Uint16(frame[prefixBytes:])) }

// passRequest reports whether to forward a request, and remembers its API key for the response.
func (l *link) passRequest(frame []byte) bool {
	if len(frame) < requestHeaderBytes {
		return true // the broker rejects it
	}
	r := l.relay
	r.mu.Lock()
	defer r.mu.Unlock()
	key := requestKey(frame)
	if key == kmsg.OffsetCommit && r.loss == Commits {
		r.lost++
		return false
	}
	l.pending[binary.BigEndian.Uint32(frame[requestIDAt:])] = key
	return true
}

// passResponse reports whether to forward a response. It delays an acknowledgement by ackDelay.
func (l *link) passResponse(frame []byte) bool {
	id := binary.BigEndian.Uint32(frame[prefixBytes:])
	r := l.relay
	r.mu.Lock()
	key := l.pending[id]
	delete(l.pending, id)
	isAck := key == kmsg.Produce || key == kmsg.OffsetCommit || key == kmsg.TxnOffsetCommit || key == kmsg.EndTxn
	lose := isAck && r.loss == Acks && l.number <= r.oldLinks
	if lose {
		r.lost++
	}
	r.mu.Unlock()
	if isAck {
		time.Sleep(ackDelay)
	}
	// groupConn lets a client have only one Heartbeat or OffsetCommit in flight. This response admits the next.
	if takesTurns(key) {
		l.endTurn()
	}
	return !lose
}

// copyFrames copies frames, each with its size prefix, until pass rejects one or a connection fails.
func copyFrames(dst, src net.Conn, pass func(frame []byte) bool) {
	defer dst.Close()
	defer src.Close()
	var frame bytes.Buffer
	for {
		frame.Reset()
		if _, err := io.CopyN(&frame, src, prefixBytes); err != nil {
			return
		}
		if _, err := io.CopyN(&frame, src, int64(binary.BigEndian.Uint32(frame.Bytes()))); err != nil {
			return
		}
		if !pass(frame.Bytes()) {
			return
		}
		if _, err := dst.Write(frame.Bytes()); err != nil {
			return
		}
	}
}
