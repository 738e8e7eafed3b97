package wire

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// ErrMalformed means that a frame cannot be decoded. No response can be encoded for it, so
// the host closes the connection, as Kafka does.
var ErrMalformed = errors.New("malformed request")

// Decode decodes one request from a frame without its length prefix. The request takes
// ownership of the frame: its slices, and the strings of a Produce, alias it. The batches
// of a Produce are validated, and each may decompress to at most maxDecompressed bytes.
//
// If early is not nil, the host sends it as the response without passing the request to
// the node. Only req.Correlation and req.Size are set then. An error matches ErrMalformed
// or ErrUnsupportedVersion, and the host must close the connection.
func Decode(frame []byte, maxDecompressed int) (req Request, early *Response, err error) {
	h, r := readHeader(frame)
	req = h.newRequest(frame, NoPeer)
	if !r.Ok() {
		return req, nil, fmt.Errorf("%w: header of %d bytes", ErrMalformed, len(frame))
	}
	served, ok := Served(h.key)
	if !ok {
		return req, nil, fmt.Errorf("%w: api key %d", ErrUnsupportedVersion, h.key)
	}
	if isTwoPhaseInit(h.key, h.version) {
		return decodeTwoPhaseInit(&r, h.version, req)
	}
	// ApiVersions may list older versions (from Advertised) than the node serves (from Min). Those are decoded so that
	// rejectEarly can respond with an error. An unknown version of ApiVersions also gets a response (KIP-511).
	if h.version < served.Advertised || h.version > served.Max {
		if served.Key == kmsg.ApiVersions {
			return req, &Response{Body: unsupportedAPIVersionsResponse()}, nil
		}
		return req, nil, unsupportedVersionError(served, h.version)
	}
	body := newRequest(served.Key)
	if err := readRequest(&r, body, served, h.version, &req); err != nil {
		return req, nil, err
	}
	// A Produce or SyncGroup can be too large to encode again, and none of their strings is stored.
	if len(frame) > maxStringBytes && served.Key != kmsg.Produce && served.Key != kmsg.SyncGroup && !Encodable(body) {
		return req, nil, fmt.Errorf("%w: %s version %d: %w", ErrMalformed, apiName(served.Key), h.version, errLongString)
	}
	if early := rejectEarly(body, served); early != nil {
		return Request{Correlation: req.Correlation, Size: req.Size, Peer: NoPeer}, early, nil
	}
	req.Body = body
	if p, ok := body.(*kmsg.ProduceRequest); ok {
		req.Produce = checkProduce(p, maxDecompressed)
	}
	return req, nil, nil
}

// requestHeader holds the fields that all request header versions have.
type requestHeader struct {
	key, version int16
	correlation  int32
}

// readHeader reads a frame's header and returns a reader positioned at the client id. The caller checks the
// reader's Ok, which is false if the frame is too short.
func readHeader(frame []byte) (requestHeader, frameReader) {
	r := newReader(frame)
	return requestHeader{r.Int16(), r.Int16(), r.Int32()}, r
}

// newRequest returns a Request with the fields that the header determines.
func (h requestHeader) newRequest(frame []byte, peer metadata.NodeID) Request {
	return Request{Correlation: h.correlation, Size: int64(len(frame)), Peer: peer}
}

func unsupportedVersionError(served Range, version int16) error {
	return fmt.Errorf("%w: %s version %d, supported versions are %d to %d",
		ErrUnsupportedVersion, apiName(served.Key), version, served.Min, served.Max)
}

// readRequest reads the client id into req, and then the body.
func readRequest(r *frameReader, body kmsg.Request, served Range, version int16, req *Request) error {
	body.SetVersion(version)
	req.ClientID = r.nullableString()
	if body.IsFlexible() {
		r.skipTags()
	}
	if !r.Ok() {
		return fmt.Errorf("%w: %s version %d: header", ErrMalformed, apiName(served.Key), version)
	}
	if err := decodeBody(body, r.Src); err != nil {
		return fmt.Errorf("%w: %s version %d: %w", ErrMalformed, apiName(served.Key), version, err)
	}
	return nil
}

func newRequest(key kmsg.Key) kmsg.Request {
	if key == kmsg.Produce { // fast path
		return kmsg.NewPtrProduceRequest()
	}
	return kmsg.RequestForKey(key.Int16())
}

// decodeBody decodes a body whose version is set. Like Kafka, it ignores trailing bytes.
func decodeBody(body kmsg.Request, p []byte) error {
	switch req := body.(type) {
	case *kmsg.ProduceRequest:
		// Reject a body that claims more partitions than it can hold, before kmsg allocates them.
		if _, err := countProduceElements(p, req.Version); err != nil {
			return err
		}
		// Topic names are only looked up, not retained, so they need not be copied.
		return req.UnsafeReadFrom(p)
	case *kmsg.MetadataRequest:
		err := req.ReadFrom(p)
		// Before version 4 the field is absent and means true, but kmsg decodes it as false.
		req.AllowAutoTopicCreation = req.AllowAutoTopicCreation || req.Version < 4
		return err
	}
	return body.ReadFrom(p)
}

// ReadBody is the inverse of AppendTo for client and peer requests. The flight recorder reads its saved requests
// with it. The result aliases p. An error matches ErrMalformed.
func ReadBody(key, version int16, p []byte) (kmsg.Request, error) {
	body := newPeerRequest(kmsg.Key(key))
	if body == nil {
		return nil, fmt.Errorf("%w: api key %d", ErrMalformed, key)
	}
	body.SetVersion(version)
	decode := decodeBody
	if key == kmsg.Produce.Int16() {
		// A saved Produce lacks its batches, which Decode has moved to Request.Produce. countProduceElements would
		// reject it as too short for its partitions.
		decode = kmsg.Request.ReadFrom
	}
	if err := decode(body, p); err != nil {
		return nil, fmt.Errorf("%w: %s version %d: %w", ErrMalformed, apiName(kmsg.Key(key)), version, err)
	}
	return body, nil
}

// rejectEarly returns the error response to a request that is invalid regardless of the
// node's state, or nil.
func rejectEarly(body kmsg.Request, served Range) *Response {
	switch req := body.(type) {
	case *kmsg.ProduceRequest:
		if req.Version < served.Min {
			return rejectOldProduce(req)
		}
	case *kmsg.ApiVersionsRequest:
		// From version 5 a client may name the cluster and the node that it expects to reach, but it must
		// give both or neither (KIP-1242). From version 3 it must give a valid software name and version.
		incompleteTarget := req.Version >= 5 && (req.ClusterID == nil) != (req.NodeID == -1)
		validSoftware := isSoftwareName(req.ClientSoftwareName) && isSoftwareName(req.ClientSoftwareVersion)
		if incompleteTarget || (req.Version >= 3 && !validSoftware) {
			return &Response{Body: ErrorResponse(req, metadata.ErrInvalidRequest)}
		}
	}
	return nil
}

// rejectOldProduce rejects a Produce version with message formats that pawl does not
// store. With acks=0 there is no response, so the connection is closed.
func rejectOldProduce(req *kmsg.ProduceRequest) *Response {
	if req.Acks == 0 {
		return &Response{Close: true}
	}
	return &Response{Body: ErrorResponse(req, ErrUnsupportedVersion)}
}

// isSoftwareName reports whether s has only letters, digits, '-' and '.', and
// begins and ends with a letter or digit.
//
// Source: KIP-511.
func isSoftwareName(s string) bool {
	if s == "" || !isAlphanumeric(s[0]) || !isAlphanumeric(s[len(s)-1]) {
		return false
	}
	for i := range len(s) {
		if c := s[i]; !isAlphanumeric(c) && c != '-' && c != '.' {
			return false
		}
	}
	return true
}

func isAlphanumeric(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

// frameReader extends kbin.Reader for walking a frame without decoding it.
type frameReader struct{ kbin.Reader }

func newReader(p []byte) frameReader { return frameReader{kbin.Reader{Src: p}} }

func (r *frameReader) nullableString() string {
	n := int(r.Int16())
	if n < 0 {
		return ""
	}
	return string(r.Span(n))
}

// skipTags skips a section of tagged fields: a count, then the tag, size and value of each.
func (r *frameReader) skipTags() {
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		r.Uvarint()
		r.Span(int(r.Uvarint()))
	}
}

// readLength reads the length of an array, string or byte string, whose length field
// has width bytes when it is not flexible. Null is 0.
func (r *frameReader) readLength(flexible bool, width int) int {
	n := 0
	switch {
	case flexible:
		n = int(r.Uvarint()) - 1 // a compact length is stored plus one; 0 is null
	case width == 2:
		n = int(r.Int16())
	default:
		n = int(r.Int32())
	}
	return max(n, 0)
}
