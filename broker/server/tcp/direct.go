package tcp

// If a round of the event loop has only a few small responses, the loop writes them itself instead of waking the
// writers. It never waits for a socket or reads a file: the writer gets whatever would need that.

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/internal/socket"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
)

// maxDirectWrites is the number of connections above which their writers work in parallel instead.
const maxDirectWrites = 4

// sender says which goroutine may write to a connection.
type sender uint8

const (
	writerSends sender = iota
	noSender           // the writer waits for responses
	loopSends
)

// handover is responses that have been taken from the connection's state machine.
type handover struct {
	responses []transport.Response
	unsent    []byte // the rest of their encoding, or nil if they are not encoded yet
}

// directWriter has the event loop's buffers.
type directWriter struct {
	responses []transport.Response
	frame     wire.Frame
}

// writeDirectly tries to send the connection's responses, and reports whether that leaves the writer nothing to do.
func (c *conn) writeDirectly() (done bool) {
	s, d := c.server, &c.server.direct
	raw := socket.Raw(c.stream)
	s.mu.Lock()
	if raw == nil || c.sender != noSender || !c.state.Writable() {
		s.mu.Unlock()
		return false
	}
	c.sender = loopSends
	d.responses = c.state.Take(d.responses)
	s.mu.Unlock()

	var rest handover
	defer func() { done = c.endDirectWrite(rest) }() // even after a panic, or the writer would never end

	unsent, encoded := d.encode()
	c.usage.bytesOut.Add(int64(len(unsent)))
	if unsent = socket.TryWrite(raw, unsent); encoded && len(unsent) == 0 {
		c.sent(d.responses)
	} else {
		rest, d.responses = handover{d.responses, slices.Clone(unsent)}, nil
	}
	return
}

// endDirectWrite returns the connection to its writer, and reports whether that has nothing to do.
func (c *conn) endDirectWrite(rest handover) bool {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	if len(rest.responses) > 0 {
		c.sender, c.handover = writerSends, rest
		return false
	}
	c.sender = noSender
	return !c.closed && !c.state.Writable()
}

// encode returns the bytes of the responses, if all are small.
func (d *directWriter) encode() (encoded []byte, ok bool) {
	defer d.frame.Reset()
	for i := range d.responses {
		r := &d.responses[i]
		if !isQuickToEncode(r.Content()) || r.AppendTo(&d.frame) != nil || d.frame.Size() > socket.MaxWriteBytes {
			return nil, false
		}
	}
	for _, hole := range d.frame.Holes {
		if _, inMemory := hole.Region.File.(memoryFile); !inMemory {
			return nil, false
		}
	}
	encoded, err := transport.Flatten(&d.frame)
	return encoded, err == nil
}

func isQuickToEncode(r wire.Response) bool {
	const maxPartitions = 16
	partitions := 0
	switch body := r.Body.(type) {
	case *kmsg.ProduceResponse:
		for i := range body.Topics {
			partitions += 1 + len(body.Topics[i].Partitions)
		}
	case *wire.FetchResponse:
		for i := range body.Topics {
			partitions += 1 + len(body.Topics[i].Partitions)
		}
	case *kmsg.BrokerHeartbeatResponse:
	default:
		return false
	}
	return partitions <= maxPartitions && !r.Close
}
