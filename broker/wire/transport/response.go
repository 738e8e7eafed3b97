package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/pawlbroker/pawl/broker/access/delegation"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// This file is the sending side of a connection. While Conn.Writable is true, the host gets responses from Take,
// encodes each with AppendTo, writes the bytes, and then passes the responses to Sent.

// maxResponsesPerTake bounds the responses that one Take returns.
const maxResponsesPerTake = 64

// Response is a response that is due to be sent.
type Response struct {
	request  pendingRequest
	response wire.Response
	tokenKey delegation.Key
}

// Content returns the response as the node has given it.
func (r *Response) Content() wire.Response { return r.response }

// AppendTo encodes the response. It adds nothing for a request that gets none.
func (r *Response) AppendTo(f *wire.Frame) error {
	token, raw := r.response.Body.(rawToken)
	switch {
	case raw: // a SASL challenge after SaslHandshake version 0: a length, but no Kafka header
		f.Bytes = append(binary.BigEndian.AppendUint32(f.Bytes, uint32(len(token))), token...)
	case r.request.forwarded: // wrapped in an Envelope response (KIP-590)
		return f.AppendForwarded(r.request.correlation, r.response)
	case r.response.Body != nil:
		r.tokenKey.Sign(r.response.Body)
		return f.Append(r.request.correlation, r.response.Body)
	}
	return nil
}

// Reusable returns the frame of a Produce request if the host may overwrite it once the response is sent,
// and otherwise nil.
func (r *Response) Reusable() []byte {
	// InUse means that one of the frame's batches is still being written to disk.
	if r.response.InUse {
		return nil
	}
	return r.request.produceFrame
}

// InFlight returns the number of requests whose responses were not yet sent.
func (c *Conn) InFlight() int { return c.pending.len() + c.sending }

// Idle reports whether no request is arriving or in flight. Only the reader may call it.
func (c *Conn) Idle() bool { return c.received == 0 && c.InFlight() == 0 }

// Writable reports whether Take would return a response.
func (c *Conn) Writable() bool {
	return !c.finalResponseTaken && (c.pending.ordered.Ready() || c.pending.hasPartial())
}

// Take returns responses to send, reusing spare. The host passes them to Sent. A response that closes the
// connection is the last that Take ever returns.
func (c *Conn) Take(spare []Response) []Response {
	taken := spare[:0]
	for c.Writable() && len(taken) < maxResponsesPerTake {
		r := c.pending.pop()
		r.tokenKey = delegation.Key(c.server.cfg.TokenKey)
		taken = append(taken, r)
		c.finalResponseTaken = r.response.Close
	}
	c.sending += len(taken)
	return taken
}

// Sent releases responses that were sent or could not be, even after Close. It
// reports whether they were the last, so that the connection is to be closed.
func (c *Conn) Sent(responses []Response) (last bool) {
	a := &c.server.admission
	for i := range responses {
		a.release(responses[i].request.reserved)
	}
	c.sending -= len(responses)
	clear(responses)
	// The reader stopped at the in-flight limit. Let it check the limit again.
	if c.atInFlightLimit {
		c.atInFlightLimit = false
		a.resumed = append(a.resumed, c)
	}
	return c.finalResponseTaken && c.sending == 0
}

// AppendRegion appends the bytes of a region to p. The error is a
// *storage.RegionError, for broker.ReadFailed, only if the disk failed: not if
// the log was truncated or deleted meanwhile, or descriptors ran out.
func AppendRegion(p []byte, r storage.Region) ([]byte, error) {
	from := len(p)
	p = slices.Grow(p, int(r.Len))[:from+int(r.Len)]
	n, err := r.File.ReadAt(p[from:], r.Pos)
	switch {
	case int64(n) == r.Len:
		return p, nil
	case err == nil || errors.Is(err, io.EOF): // the file has become shorter
		err = io.ErrUnexpectedEOF
	case !vfs.OutOfDescriptors(err):
		return nil, &storage.RegionError{Region: r, Err: err}
	}
	return nil, fmt.Errorf("read region at %d: %w", r.Pos, err)
}

// Flatten returns the bytes of f with its holes, the file regions that hold fetched records, read in. It is
// for hosts without sendfile, and fails like AppendRegion and storage.OffsetCheck.
func Flatten(f *wire.Frame) (p []byte, err error) {
	if len(f.Holes) == 0 {
		return f.Bytes, nil
	}
	p = make([]byte, 0, f.Size())
	copied := 0
	for _, hole := range f.Holes {
		p = append(p, f.Bytes[copied:hole.At]...)
		from, check := len(p), hole.Region.CheckOffsets()
		if p, err = AppendRegion(p, hole.Region); err == nil {
			err = check.Add(p[from:])
		}
		if err != nil {
			return nil, err
		}
		copied = hole.At
	}
	return append(p, f.Bytes[copied:]...), nil
}
