package maelstrom

import (
	"sync"
	"time"

	"github.com/pawlbroker/pawl/maelstrom/internal/mesh"
)

// peerBatch is the body of a Maelstrom message between nodes.
type peerBatch struct {
	Type     string        `json:"type"` // always mesh.Type
	Messages []peerMessage `json:"messages"`
}

const (
	// linger is how long a message waits for others to the same node.
	linger = time.Millisecond
	// keepAliveLinger replaces linger for the heartbeat of an idle connection.
	keepAliveLinger = 200 * time.Millisecond
	// fullBatchBytes is the amount of data at which a batch is sent without waiting.
	fullBatchBytes = 16 << 10
)

// batcher combines the messages to each node. Maelstrom delays, logs and delivers a node's messages one at
// a time, so their number limits the cluster's throughput.
type batcher struct {
	send func(to string, b peerBatch) // must not block

	mu      sync.Mutex
	pending map[string]*pendingBatch // by destination
}

type pendingBatch struct {
	messages  []peerMessage
	dataBytes int
}

func newBatcher(send func(to string, b peerBatch)) *batcher {
	return &batcher{send: send, pending: map[string]*pendingBatch{}}
}

// add queues a message, whose data must not change afterwards.
func (b *batcher) add(to string, m peerMessage) {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.pending[to]
	if p == nil {
		p = &pendingBatch{}
		b.pending[to] = p
	}
	p.messages = append(p.messages, m)
	p.dataBytes += len(m.Data)
	if p.dataBytes >= fullBatchBytes {
		b.flush(to, p)
		return
	}
	wait := linger
	if m.What == mesh.Alive {
		wait = keepAliveLinger
	}
	time.AfterFunc(wait, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.flush(to, p)
	})
}

// flush sends p unless it has been sent. It must be called with mu held.
func (b *batcher) flush(to string, p *pendingBatch) {
	if b.pending[to] == p {
		delete(b.pending, to)
		b.send(to, peerBatch{Type: mesh.Type, Messages: p.messages})
	}
}
