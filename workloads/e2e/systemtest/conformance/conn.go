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

// CorrelationID is the correlation id of every request.
const CorrelationID = 1

const responseTimeout = time.Minute

// RoundTrip sends a request exactly as given, without a client's version
// negotiation, routing or retries, and returns the response. For a Produce request
// with acks=0 that leaves the connection open, it returns an empty response.
func RoundTrip(conn net.Conn, req kmsg.Request) (kmsg.Response, error) {
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("conformance"))
	request := formatter.AppendRequest(nil, req, CorrelationID)
	produce, ok := req.(*kmsg.ProduceRequest)
	oneWay := ok && produce.Acks == 0
	answered := req
	if oneWay { // the response to a second request shows that the first was handled
		answered = kmsg.NewPtrApiVersionsRequest()
		request = append(request, formatter.AppendRequest(nil, answered, CorrelationID)...)
	}
	if err := conn.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return nil, err
	}
	resp := answered.ResponseKind()
	_, err := conn.Write(request)
	if err == nil {
		err = ReadResponse(conn, resp)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) {
		return nil, ErrClosed
	}
	if oneWay {
		resp = req.ResponseKind()
	}
	return resp, err
}

// ReadResponse reads the response to a request that was sent with CorrelationID.
func ReadResponse(in io.Reader, resp kmsg.Response) error {
	var size uint32
	if err := binary.Read(in, binary.BigEndian, &size); err != nil {
		return err
	}
	frame, err := io.ReadAll(io.LimitReader(in, int64(size)))
	if err != nil {
		return err
	}
	r := kbin.Reader{Src: frame}
	if id := r.Int32(); id != CorrelationID {
		return fmt.Errorf("correlation id %d, want %d", id, CorrelationID)
	}
	// The header of a flexible response ends with tagged fields, except that of ApiVersions (KIP-511).
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		kmsg.SkipTags(&r)
	}
	return resp.ReadFrom(r.Src)
}
