package maelstrom

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
)

var (
	// errNotSent means that the request certainly did not reach a broker.
	errNotSent = errors.New("not sent")
	// errNoResponse means that a request was sent but no valid response arrived in time. It
	// may have taken effect, or may still do so.
	errNoResponse = errors.New("no response from the node")
)

// localClient is a Kafka client connection to the broker in this process. Requests and
// responses are encoded and decoded, so that a Maelstrom run exercises the codec that real
// clients use. On a single node it is the host's Network.
//
// It is safe for concurrent use, and responses may arrive in any order.
type localClient struct {
	name string // the node's Maelstrom name
	post func(...broker.Event)

	mu      sync.Mutex
	nextSeq uint64                        // number of the next request, which is also its correlation id
	pending map[uint64]chan wire.Response // pending requests, by number
}

func newLocalClient(name string) *localClient {
	return &localClient{name: name, pending: map[uint64]chan wire.Response{}}
}

// open sets the function that posts requests to the broker. It must be called before
// request.
func (l *localClient) open(post func(...broker.Event)) { l.post = post }

// Sizes in bytes.
const (
	maxDecompressedBytes = 16 << 20
	framePrefixBytes     = 4
	responseHeaderBytes  = framePrefixBytes + 4 // length prefix and correlation id
)

// Reply implements broker.Network. It runs on the event loop.
func (l *localClient) Reply(c wire.Caller, resp wire.Response) {
	l.mu.Lock()
	responses := l.pending[c.Seq]
	delete(l.pending, c.Seq)
	l.mu.Unlock()
	if responses != nil {
		responses <- resp // buffered, so it does not block
	}
}

// Flush implements host.Network; responses are not batched.
func (l *localClient) Flush() {}

// request implements requester. It ignores the node id and always calls the local broker.
// After errNoResponse the outcome is unknown.
func (l *localClient) request(ctx context.Context, _ metadata.NodeID, req kmsg.Request) (kmsg.Response, error) {
	if err := setVersion(req); err != nil {
		return nil, err
	}
	l.mu.Lock()
	seq := l.nextSeq
	l.nextSeq++
	responses := make(chan wire.Response, 1)
	l.pending[seq] = responses
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		delete(l.pending, seq)
		l.mu.Unlock()
	}()

	// Encode the request and decode it as the broker's listener would. A rejection is a response
	// that the decoder gives itself, without passing the request to the broker.
	decoded, rejection, err := wire.Decode(requestFrame(int32(seq), req)[framePrefixBytes:], maxDecompressedBytes)
	switch {
	case err != nil:
		return nil, fmt.Errorf("decode request %d: %w", req.Key(), err)
	case rejection != nil:
		return decodeResponse(req, int32(seq), *rejection)
	}
	decoded.SetContext(wire.RequestContext{Listener: "PLAINTEXT", ClientHost: l.name})
	// The broker passes the Caller back to Reply, which finds the pending request by its Seq.
	l.post(broker.Request{Caller: wire.Caller{Conn: localConn, Seq: seq}, Request: decoded, Host: l.name, Port: clientPort})
	select {
	case resp := <-responses:
		return decodeResponse(req, int32(seq), resp)
	case <-ctx.Done():
		return nil, errNoResponse
	}
}

// setVersion selects the highest version that both the broker and this client support.
func setVersion(req kmsg.Request) error {
	served, ok := wire.Served(req.Key())
	if !ok {
		return fmt.Errorf("%w: request %d is not served", errNotSent, req.Key())
	}
	req.SetVersion(min(served.Max, req.MaxVersion(), lastVersionWithTopicNames(req)))
	return nil
}

// requestFrame encodes a request with its length prefix and header.
func requestFrame(correlation int32, req kmsg.Request) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("maelstrom")).AppendRequest(nil, req, correlation)
}

// decodeResponse encodes the broker's response and decodes it as a client would.
func decodeResponse(req kmsg.Request, correlation int32, resp wire.Response) (kmsg.Response, error) {
	// The broker sends no body when it closes the connection instead of responding.
	if resp.Body == nil {
		return nil, fmt.Errorf("%w: the connection was closed", errNoResponse)
	}
	var f wire.Frame
	if err := f.Append(correlation, resp.Body); err != nil {
		return nil, fmt.Errorf("%w: %w", errNoResponse, err)
	}
	frame, err := transport.Flatten(&f)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoResponse, err)
	}
	return decodeResponseFrame(req, correlation, frame)
}

// decodeResponseFrame decodes a response with its length prefix and header.
func decodeResponseFrame(req kmsg.Request, correlation int32, frame []byte) (kmsg.Response, error) {
	if len(frame) < responseHeaderBytes {
		return nil, fmt.Errorf("%w: a response of %d bytes", errNoResponse, len(frame))
	}
	if got := int32(binary.BigEndian.Uint32(frame[framePrefixBytes:])); got != correlation {
		return nil, fmt.Errorf("%w: correlation id %d, want %d", errNoResponse, got, correlation)
	}
	decoded := req.ResponseKind()
	body := frame[responseHeaderBytes:]
	// A flexible response header ends with tagged fields, except that of ApiVersions (KIP-511).
	if decoded.IsFlexible() && decoded.Key() != kmsg.ApiVersions.Int16() {
		body = body[1:] // the header's empty tagged fields
	}
	if err := decoded.ReadFrom(body); err != nil {
		return nil, fmt.Errorf("%w: response %d: %w", errNoResponse, req.Key(), err)
	}
	return decoded, nil
}

// lastVersionWithTopicNames returns the last version of a request that identifies topics by
// name. Later ones use ids (KIP-516, KIP-848), which this client does not track.
func lastVersionWithTopicNames(req kmsg.Request) int16 {
	switch req.(type) {
	case *kmsg.ProduceRequest, *kmsg.FetchRequest:
		return 12
	case *kmsg.OffsetCommitRequest, *kmsg.OffsetFetchRequest:
		return 9
	}
	return math.MaxInt16
}
