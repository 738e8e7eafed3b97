package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// MaxHelloFrame is the size limit of the peer handshake frame, in bytes.
const MaxHelloFrame = 4 << 10

// AppendRequest appends a length-prefixed request to frame. The request's version must be
// set. A request that is not Encodable adds nothing.
func AppendRequest(frame []byte, correlation int32, clientID string, req kmsg.Request) []byte {
	start := len(frame)
	frame = append(frame, 0, 0, 0, 0) // the length, set below
	encoded := appendRequest(frame, correlation, clientID, req)
	if encoded == nil {
		return frame[:start]
	}
	binary.BigEndian.PutUint32(encoded[start:], uint32(len(encoded)-start-PrefixSize))
	return encoded
}

// appendRequest appends the header and the body. It returns nil unless the request is Encodable.
func appendRequest(b []byte, correlation int32, clientID string, req kmsg.Request) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(req.Key()))
	b = binary.BigEndian.AppendUint16(b, uint16(req.GetVersion()))
	b = binary.BigEndian.AppendUint32(b, uint32(correlation))
	// The client id is never a compact string, so that a broker of any version can read it.
	b = kbin.AppendString(b, clientID[:min(len(clientID), math.MaxInt16)])
	if req.IsFlexible() {
		b = append(b, 0) // no tags
	}
	return req.AppendTo(b)
}

// DecodeHello decodes the peer handshake frame. An error matches ErrMalformed.
func DecodeHello(frame []byte) (hello *PeerHello, correlation int32, err error) {
	h, r := readHeader(frame)
	if !r.Ok() || kmsg.Key(h.key) != keyPeerHello || h.version != 0 {
		return nil, 0, fmt.Errorf("%w: api key %d version %d instead of the peer handshake", ErrMalformed, h.key, h.version)
	}
	hello = &PeerHello{}
	var req Request
	served, _ := ServedToPeers(h.key)
	if err := readRequest(&r, hello, served, h.version, &req); err != nil {
		return nil, 0, err
	}
	return hello, h.correlation, nil
}

// DecodePeer is like Decode, for a frame that another node sent. peer is the node id from the connection's
// handshake, and it is an error if the request names a different sender. As in Decode, a non-nil early is a
// response to send without passing the request to the node.
//
// A forwarded request is unwrapped from its Envelope and has Forwarded set. Its response, including an early
// one, must be encoded with Frame.AppendForwarded.
func DecodePeer(frame []byte, peer metadata.NodeID, maxDecompressed int) (req Request, early *Response, err error) {
	h, r := readHeader(frame)
	req = h.newRequest(frame, peer)
	if !r.Ok() {
		return req, nil, fmt.Errorf("%w: header of %d bytes", ErrMalformed, len(frame))
	}
	served, ok := ServedToPeers(h.key)
	if !ok {
		return req, nil, fmt.Errorf("%w: api key %d on the peer listener", ErrUnsupportedVersion, h.key)
	}
	if h.version < served.Min || h.version > served.Max {
		return req, nil, unsupportedVersionError(served, h.version)
	}
	body := newPeerRequest(served.Key)
	if err := readRequest(&r, body, served, h.version, &req); err != nil {
		return req, nil, err
	}
	if from, named := senderOf(body); named && from != peer {
		return req, nil, fmt.Errorf("%w: %s names node %d but was sent by node %d", ErrMalformed, apiName(served.Key), from, peer)
	}
	// A request sent on behalf of a client has that client's principal and listener in tagged fields.
	req.SetContext(AttachedContext(body))
	if envelope, ok := body.(*kmsg.EnvelopeRequest); ok {
		return unwrapRequest(req, envelope, maxDecompressed)
	}
	req.Body = body
	if p, ok := body.(*kmsg.ProduceRequest); ok {
		req.Produce = checkProduce(p, maxDecompressed)
	}
	return req, nil, nil
}

// tagOffset is the tagged field of an Envelope response that carries Response.Offset.
const tagOffset = FirstTag

// Envelope wraps a client's request for the active controller.
//
// Source: KIP-590.
func Envelope(r *Request) *kmsg.EnvelopeRequest {
	envelope := kmsg.NewPtrEnvelopeRequest()
	envelope.RequestData = appendRequest(nil, r.Correlation, r.ClientID, r.Body)
	r.Context().Attach(&envelope.UnknownTags)
	return envelope
}

// unwrapRequest decodes the request inside an Envelope into req. If that request is
// invalid, the forwarding node gets an error response and the connection stays open.
func unwrapRequest(req Request, envelope *kmsg.EnvelopeRequest, maxDecompressed int) (Request, *Response, error) {
	req.Forwarded = true
	h, _ := readHeader(envelope.RequestData)
	if k := kmsg.Key(h.key); k == kmsg.Produce || k == kmsg.Fetch || k == kmsg.ShareFetch {
		return req, &Response{Err: fmt.Errorf("%w: %s in an envelope", metadata.ErrInvalidRequest, apiName(k))}, nil
	}
	inner, early, err := Decode(envelope.RequestData, maxDecompressed)
	if errors.Is(err, ErrMalformed) {
		err = fmt.Errorf("%w: %w", metadata.ErrInvalidRequest, err)
	}
	if err != nil {
		return req, &Response{Err: err}, nil
	}
	req.ClientID, req.Body = inner.ClientID, inner.Body
	return req, early, nil
}

// AppendForwarded is like Append, but wraps the response in an Envelope response. The
// inner header has correlation id 0, because only the outer one is used.
func (f *Frame) AppendForwarded(correlation int32, resp Response) error {
	envelope := kmsg.NewPtrEnvelopeResponse()
	envelope.ErrorCode = Code(resp.Err)
	if resp.Err == nil {
		if body, ok := resp.Body.(kmsg.Response); ok { // forwarded APIs always have a response, and never file regions
			envelope.ResponseData = appendResponse(nil, 0, body)
		}
		if envelope.ResponseData == nil {
			envelope.ErrorCode = kerr.UnknownServerError.Code
		}
	}
	SetTag(&envelope.UnknownTags, tagOffset, int64(resp.Offset))
	return f.Append(correlation, envelope)
}

// appendResponse appends the header and the body. It returns nil if a string is too long.
func appendResponse(b []byte, correlation int32, body kmsg.Response) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(correlation))
	if hasFlexibleHeader(body) {
		b = append(b, 0) // no tags
	}
	return body.AppendTo(b)
}

// hasFlexibleHeader reports whether a response's header has tagged fields. That of
// ApiVersions never has, so that a client can read it before it knows the version.
func hasFlexibleHeader(body kmsg.Response) bool {
	return body.IsFlexible() && body.Key() != kmsg.ApiVersions.Int16()
}

// Unwrap extracts the response to inner from an Envelope response, and the metadata log
// offset that it reflects. The error is the other node's rejection, such as
// metadata.ErrNotController, or ErrMalformed.
func Unwrap(envelope *kmsg.EnvelopeResponse, inner kmsg.Request) (resp kmsg.Response, offset metadata.Offset, err error) {
	taggedOffset, _ := GetTag(&envelope.UnknownTags, tagOffset)
	if err := ErrorOf(envelope.ErrorCode); err != nil {
		return nil, metadata.Offset(taggedOffset), err
	}
	resp = inner.ResponseKind()
	if err := readResponse(resp, envelope.ResponseData); err != nil {
		return nil, metadata.Offset(taggedOffset), err
	}
	return resp, metadata.Offset(taggedOffset), nil
}
