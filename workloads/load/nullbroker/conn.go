package nullbroker

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	readBufferBytes = 64 << 10
	maxFrameBytes   = 100 << 20 // bytes; Kafka: socket.request.max.bytes
	// maxUnsentBytes is the size of buffered responses that forces a flush.
	maxUnsentBytes = 1 << 20
)

var errBadFrame = errors.New("bad frame")

// conn serves one connection with one goroutine: it handles every request that
// has arrived, syncs what they wrote, and sends all responses with one write.
type conn struct {
	broker     *Broker
	sock       *net.TCPConn
	in         *bufio.Reader
	largeFrame []byte // a frame that does not fit the reader's buffer
	out        []byte // responses not sent yet
	dirty      []pendingSync
	topics     map[string]*topic // those looked up before

	// These are reused for each Produce and Fetch, to avoid allocations. regions are the file ranges that
	// the Fetch returns.
	produceReq  kmsg.ProduceRequest
	produceResp kmsg.ProduceResponse
	fetchReq    kmsg.FetchRequest
	regions     []region

	followers []*follower // connections to the other brokers, opened by the first forwarded produce
}

// pendingSync is a partition that must be synced up to position before the buffered responses are sent.
type pendingSync struct {
	partition *partition
	position  int64
}

func newConn(b *Broker, sock *net.TCPConn) *conn {
	return &conn{
		broker: b, sock: sock, in: bufio.NewReaderSize(sock, readBufferBytes),
		topics: map[string]*topic{},
	}
}

// serve returns when the connection is closed by either side. A request that
// cannot be understood closes it.
func (c *conn) serve() {
	defer func() {
		for _, f := range c.followers {
			f.sock.Close()
		}
	}()
	for {
		err := c.handleNext()
		// Handle the requests that are already buffered too, so that they share one sync and one write.
		for err == nil && c.hasRequest() && len(c.out) < maxUnsentBytes {
			err = c.handleNext()
		}
		if err == nil {
			err = c.flush()
		}
		if err != nil {
			return
		}
	}
}

// handleNext reads and handles one request, and appends its response to c.out.
func (c *conn) handleNext() error {
	head, err := c.in.Peek(4)
	if err != nil {
		return err
	}
	size := int(int32(binary.BigEndian.Uint32(head)))
	// A request has at least an API key, a version and a correlation id.
	if size < 8 || size > maxFrameBytes {
		return fmt.Errorf("%w: %d bytes", errBadFrame, size)
	}
	// size excludes its own 4 bytes. A request that fits the read buffer is handled in place.
	if size+4 <= readBufferBytes {
		frame, err := c.in.Peek(size + 4)
		if err != nil {
			return err
		}
		err = c.handle(frame[4:])
		c.in.Discard(size + 4)
		return err
	}
	c.in.Discard(4)
	if cap(c.largeFrame) < size {
		c.largeFrame = make([]byte, size)
	}
	frame := c.largeFrame[:size]
	if _, err := io.ReadFull(c.in, frame); err != nil {
		return err
	}
	return c.handle(frame)
}

// hasRequest reports whether a whole request is buffered, so that reading it does not block.
func (c *conn) hasRequest() bool {
	if c.in.Buffered() < 4 {
		return false
	}
	head, _ := c.in.Peek(4)
	return c.in.Buffered()-4 >= int(int32(binary.BigEndian.Uint32(head)))
}

// flush syncs the written partitions, waits for the other brokers' acknowledgements, and then sends
// the buffered responses.
func (c *conn) flush() error {
	for _, w := range c.dirty {
		if err := w.partition.syncTo(w.position); err != nil {
			return err
		}
	}
	c.dirty = c.dirty[:0]
	for _, f := range c.followers {
		if err := f.awaitAcks(); err != nil {
			return err
		}
	}
	if len(c.out) == 0 {
		return nil
	}
	_, err := c.sock.Write(c.out)
	c.out = c.out[:0]
	return err
}

// header is a request's header.
type header struct {
	key, version  int16
	correlationID int32
	forwarded     bool // the request comes from another broker, and must not be forwarded again
}

// handle decodes one request and dispatches it.
func (c *conn) handle(frame []byte) error {
	r := kbin.Reader{Src: frame}
	h := header{key: r.Int16(), version: r.Int16(), correlationID: r.Int32()}
	client := r.NullableString()
	h.forwarded = client != nil && *client == forwarderClientID
	versions, ok := supportedVersions[h.key]
	if !ok {
		return fmt.Errorf("%w: api key %d", errBadFrame, h.key)
	}
	if h.version < versions.min || h.version > versions.max {
		if h.key == int16(kmsg.ApiVersions) {
			// Respond with UNSUPPORTED_VERSION and the supported versions, so that the client can retry.
			return c.respondUnsupportedVersion(h)
		}
		return fmt.Errorf("%w: %s version %d", errBadFrame, kmsg.NameForKey(h.key), h.version)
	}
	if versions.firstFlexible >= 0 && h.version >= versions.firstFlexible {
		kmsg.SkipTags(&r)
	}
	if !r.Ok() {
		return fmt.Errorf("%w: header", errBadFrame)
	}
	switch kmsg.Key(h.key) {
	case kmsg.Produce:
		return c.handleProduce(h, r.Src)
	case kmsg.Fetch:
		return c.handleFetch(h, r.Src)
	}
	request := kmsg.RequestForKey(h.key)
	request.SetVersion(h.version)
	if err := request.ReadFrom(r.Src); err != nil {
		return err
	}
	c.respond(h, c.broker.handleOther(request, h.forwarded))
	return nil
}

// respond appends a response to out.
func (c *conn) respond(h header, response kmsg.Response) {
	frameStart := len(c.out)
	c.out = append(c.out, 0, 0, 0, 0)
	c.out = binary.BigEndian.AppendUint32(c.out, uint32(h.correlationID))
	// ApiVersions has no tagged fields in its header, so that a client of any
	// version can read it. Source: KIP-511.
	if response.IsFlexible() && response.Key() != int16(kmsg.ApiVersions) {
		c.out = append(c.out, 0)
	}
	c.out = response.AppendTo(c.out)
	binary.BigEndian.PutUint32(c.out[frameStart:], uint32(len(c.out)-frameStart-4))
}

// cachedTopic returns a topic or nil. It caches topics per connection to avoid the broker's lock.
func (c *conn) cachedTopic(name string) *topic {
	if t := c.topics[name]; t != nil {
		return t
	}
	t, _ := c.broker.lookupTopic(name, 0, false) // without creating it
	if t != nil {
		// name may point into the read buffer.
		c.topics[strings.Clone(name)] = t
	}
	return t
}
