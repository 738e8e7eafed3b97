package conformance

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrClosed means that the broker closed the connection instead of responding.
var ErrClosed = errors.New("connection closed")

const (
	responseTimeout = time.Minute
	correlationID   = 1
)

// RoundTrip sends a request exactly as given, without a client's version
// negotiation, routing or retries, and returns the response. For a Produce request
// with acks=0 that leaves the connection open, it returns an empty response.
func RoundTrip(conn net.Conn, req kmsg.Request) (kmsg.Response, error) {
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("conformance"))
	request := formatter.AppendRequest(nil, req, correlationID)
	produce, ok := req.(*kmsg.ProduceRequest)
	oneWay := ok && produce.Acks == 0
	if oneWay { // the response to a second request shows that the first was handled
		request = append(request, formatter.AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), correlationID)...)
	}
	frame, err := exchange(conn, request)
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) {
		return nil, ErrClosed
	}
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	r := kbin.Reader{Src: frame}
	if id := r.Int32(); id != correlationID {
		return nil, fmt.Errorf("correlation id %d, want 1", id)
	}
	if oneWay {
		return resp, nil
	}
	// The header of a flexible response ends with tagged fields, except that of ApiVersions (KIP-511).
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		kmsg.SkipTags(&r)
	}
	return resp, resp.ReadFrom(r.Src)
}

// exchange writes a request, and returns one response without its size prefix.
func exchange(conn net.Conn, request []byte) ([]byte, error) {
	if err := conn.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return nil, err
	}
	if _, err := conn.Write(request); err != nil {
		return nil, err
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(conn, int64(size)))
}
