package httpproxy

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/pawlbroker/pawl/broker/admin/internal/access"
	"github.com/pawlbroker/pawl/internal/schema/serde"
	"github.com/pawlbroker/pawl/storage/codec"
)

// The limits of a response with records. Larger values of max_bytes and timeout are lowered to them.
const (
	defaultPageBytes   = 1 << 20
	maxPageBytes       = 8 << 20
	defaultPollTimeout = time.Second
	maxPollTimeout     = 30 * time.Second
)

// page collects the records of one response as a JSON array.
type page struct {
	proxy    *Proxy
	format   format
	maxBytes int
	deadline time.Time // until which the request waits for records

	body []byte // without the closing bracket; empty if there are no records
	full bool   // no further record is accepted
}

// newPage reads the parameters timeout and max_bytes, and reserves the page's memory.
func (r *request) newPage(f format, defaultTimeout time.Duration) (*page, error) {
	millis, timeoutErr := r.intParam("timeout", defaultTimeout.Milliseconds(), 0, math.MaxInt64)
	bytes, bytesErr := r.intParam("max_bytes", defaultPageBytes, 1, math.MaxInt64)
	if err := cmp.Or(timeoutErr, bytesErr); err != nil {
		return nil, err
	}
	timeout := time.Duration(min(millis, maxPollTimeout.Milliseconds())) * time.Millisecond
	p := &page{proxy: r.Proxy, format: f, maxBytes: int(min(bytes, maxPageBytes)), deadline: time.Now().Add(timeout)}
	return p, r.reserveMemory(p.maxBytes + p.fetchBytes())
}

// fetchBytes is the size limit of one Fetch response.
func (p *page) fetchBytes() int { return min(p.maxBytes, defaultPageBytes) }

func (p *page) isEmpty() bool { return len(p.body) == 0 }

// add appends a record, or sets full if it does not fit. The first record always fits.
func (p *page) add(ctx context.Context, tp topicPartition, e *codec.Entry) error {
	text, err := p.encodeElement(ctx, tp, e)
	if err != nil {
		return err
	}
	switch {
	case p.isEmpty():
		text[0] = '[' // in place of the comma
		p.body = text
	case len(p.body)+len(text)+len("]\n") > p.maxBytes:
		p.full = true
	default:
		p.body = append(p.body, text...)
	}
	return nil
}

// encodeElement returns a comma followed by a record's JSON object. A key or value that cannot be converted becomes
// null, with the reason in key_error or value_error. It returns an error only if the schema registry has failed.
func (p *page) encodeElement(ctx context.Context, tp topicPartition, e *codec.Entry) ([]byte, error) {
	// Topic names need no escaping.
	text := fmt.Appendf(nil, `,{"topic":"%s"`, tp.Topic)
	for _, field := range []struct {
		name string
		part serde.Part
	}{{"key", serde.Key}, {"value", serde.Value}} {
		decoded, conversionErr, err := p.proxy.decode(ctx, p.format, &e.Record, field.part)
		if err != nil {
			return nil, err
		}
		if conversionErr != nil {
			reason, _ := json.Marshal(fmt.Sprintf("%.1000v", conversionErr)) // a string always encodes
			text = fmt.Appendf(text, `,"%s":null,"%s_error":%s`, field.name, field.name, reason)
		} else {
			text = fmt.Appendf(text, `,"%s":%s`, field.name, decoded)
		}
	}
	text = fmt.Appendf(text, `,"partition":%d,"offset":%d}`, tp.Partition, e.Offset)
	return text, nil
}

// send writes the response, and reports whether all of it was passed to an open connection.
func (p *page) send(r *request) bool {
	if p.isEmpty() {
		p.body = []byte("[")
	}
	p.body = append(p.body, "]\n"...)
	connected := r.http.Context().Err() == nil
	r.w.Header().Set("Content-Type", p.format.mediaType())
	r.w.Header().Set("Content-Length", strconv.Itoa(len(p.body)))
	access.WriteHeader(r.w, http.StatusOK)
	_, writeErr := r.w.Write(p.body)
	flushErr := http.NewResponseController(r.w).Flush()
	return connected && writeErr == nil && flushErr == nil
}
