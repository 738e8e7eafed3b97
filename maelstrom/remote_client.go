package maelstrom

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/maelstrom/internal/mesh"
)

// maxFrameBytes is the largest response from another node, in bytes.
const maxFrameBytes = 64 << 20

// remoteClient is a Kafka client connection to another node's broker, which all requests that this
// node forwards there share. network.mu guards it, and is held when its methods are called.
type remoteClient struct {
	network *peerNetwork
	address string // in the mesh

	conn            *mesh.Conn // nil while disconnected
	accepted        bool       // the other node has accepted conn
	dialAt          time.Time  // earliest time to reconnect
	buffered        []byte     // received bytes that do not form a complete response yet
	lastCorrelation int32
	pending         map[int32]chan []byte // by correlation id; buffered, and closed on disconnect
}

func newRemoteClient(n *peerNetwork, address string) *remoteClient {
	return &remoteClient{network: n, address: address, pending: map[int32]chan []byte{}}
}

// request implements requester for the local broker and those of other nodes. An error
// matches errNotSent if the request certainly did not reach the broker, and otherwise
// errNoResponse.
func (n *peerNetwork) request(ctx context.Context, to metadata.NodeID, req kmsg.Request) (kmsg.Response, error) {
	if to == anyBroker {
		to = n.chooseBroker()
	}
	if to == n.self.Node {
		return n.local.request(ctx, to, req)
	}
	if err := setVersion(req); err != nil {
		return nil, err
	}
	n.mu.Lock()
	var rc *remoteClient
	if b := n.remotes[to]; b != nil {
		rc = b.client()
	}
	if rc == nil || n.closed {
		n.mu.Unlock()
		return nil, fmt.Errorf("%w: node %d is not connected", errNotSent, to)
	}
	rc.lastCorrelation++
	correlation := rc.lastCorrelation
	pending := make(chan []byte, 1)
	rc.pending[correlation] = pending
	rc.conn.Send(requestFrame(correlation, req))
	n.mu.Unlock()
	select {
	case frame, ok := <-pending:
		if !ok {
			return nil, fmt.Errorf("%w: the connection to node %d broke", errNoResponse, to)
		}
		return decodeResponseFrame(req, correlation, frame)
	case <-ctx.Done():
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(rc.pending, correlation)
		return nil, errNoResponse
	}
}

func (rc *remoteClient) tick(now time.Time) {
	if rc.conn == nil && !now.Before(rc.dialAt) {
		rc.conn = rc.network.mesh.Dial(now, rc.address, kindClient, rc)
	}
}

// Opened implements mesh.Handler.
func (rc *remoteClient) Opened() { rc.accepted = true }

// Received implements mesh.Handler. It passes each complete response to the request with its
// correlation id, and drops it if that request has timed out.
func (rc *remoteClient) Received(p []byte) {
	rc.buffered = append(rc.buffered, p...)
	for len(rc.buffered) >= wire.PrefixSize {
		size, err := wire.ResponseSize(rc.buffered, maxFrameBytes)
		if err != nil {
			rc.disconnect()
			return
		}
		end := wire.PrefixSize + size
		if len(rc.buffered) < end {
			return
		}
		frame := rc.buffered[:end:end]
		rc.buffered = rc.buffered[end:]
		correlation := wire.Correlation(frame[wire.PrefixSize:])
		if pending := rc.pending[correlation]; pending != nil {
			delete(rc.pending, correlation)
			pending <- frame
		}
	}
}

// Closed implements mesh.Handler.
func (rc *remoteClient) Closed(error) {
	rc.conn = nil
	rc.disconnect()
}

// disconnect closes the connection and fails its pending requests.
func (rc *remoteClient) disconnect() {
	if rc.conn != nil {
		rc.conn.Close()
	}
	rc.conn, rc.accepted, rc.buffered = nil, false, nil
	rc.dialAt = time.Now().Add(networkTick)
	for correlation, pending := range rc.pending {
		delete(rc.pending, correlation)
		close(pending)
	}
}
