package httpproxy

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/pawlbroker/pawl/broker/admin/internal/access"
	"github.com/pawlbroker/pawl/internal/schema"
	"github.com/pawlbroker/pawl/internal/schema/serde"
	"github.com/pawlbroker/pawl/storage/record"
)

// format is how keys and values are embedded in the JSON of requests and responses.
type format string

const (
	binaryFormat format = "binary"
	jsonFormat   format = "json"
	formatNames         = "binary, json, avro, protobuf or jsonschema"
)

// schemaFormats are the other formats.
var schemaFormats = map[format]schema.Format{"avro": schema.Avro, "protobuf": schema.Protobuf, "jsonschema": schema.JSON}

// maxDecodedBytes bounds the JSON of a key or value that has a schema.
const maxDecodedBytes = 8 << 20

func (f format) isValid() bool { return f == binaryFormat || f == jsonFormat || schemaFormats[f] != "" }

func (f format) mediaType() string { return "application/vnd.kafka." + string(f) + ".v2+json" }

// parseMediaType returns the format that a media type names, or "" for one that stands for any. It returns
// false for a type that the proxy does not use.
func parseMediaType(text string) (format, bool) {
	mediaType, _, _ := mime.ParseMediaType(text)
	switch mediaType {
	case "*/*", "application/*", "application/json", "application/vnd.kafka+json", "application/vnd.kafka.v2+json":
		return "", true
	}
	f := format(strings.TrimSuffix(strings.TrimPrefix(mediaType, "application/vnd.kafka."), ".v2+json"))
	return f, f.isValid() && f.mediaType() == mediaType
}

// acceptedFormats returns the formats that an Accept header names, in order, and whether it accepts any.
func acceptedFormats(h http.Header) (named []format, acceptsAny bool) {
	header := strings.Join(h.Values("Accept"), ",")
	for item := range strings.SplitSeq(header, ",") {
		f, ok := parseMediaType(item)
		if ok && f != "" {
			named = append(named, f)
		}
		acceptsAny = acceptsAny || ok && f == ""
	}
	return named, acceptsAny || header == ""
}

// encoder converts a key or value of a request, which is not null, to the bytes of a record.
type encoder func(text json.RawMessage) ([]byte, error)

func encodeBinary(text json.RawMessage) ([]byte, error) {
	var encoded string
	if json.Unmarshal(text, &encoded) != nil {
		return nil, errors.New("want a string in base64, or another Content-Type")
	}
	return base64.StdEncoding.DecodeString(encoded)
}

func encodeJSON(text json.RawMessage) ([]byte, error) {
	if !utf8.Valid(text) {
		return nil, errors.New("not UTF-8")
	}
	var compact bytes.Buffer
	err := json.Compact(&compact, text)
	return compact.Bytes(), err
}

// decode converts a key or value of a record to JSON. recordErr is set instead if that record cannot be converted, and
// err if the registry has failed.
func (p *Proxy) decode(ctx context.Context, f format, r *record.Record, part serde.Part) (text []byte, recordErr, err error) {
	data := r.Value
	if part == serde.Key {
		data = r.Key
	}
	switch {
	case data == nil:
		return []byte("null"), nil, nil
	case f == binaryFormat:
		return append(base64.StdEncoding.AppendEncode([]byte{'"'}, data), '"'), nil, nil
	case f == jsonFormat:
		if text, recordErr = encodeJSON(data); recordErr != nil {
			return nil, fmt.Errorf("not JSON: %w", recordErr), nil
		}
		return text, nil, nil
	}
	// A record header may identify the schema, in place of a prefix of the data.
	var guid []byte
	for key, value := range r.Headers() {
		if string(key) == part.Header() {
			guid = value
		}
	}
	decoded, err := p.registry.Codec().Decode(ctx, data, guid, maxDecodedBytes)
	if serde.IsRecordError(err) {
		return nil, err, nil
	}
	if err != nil {
		return nil, nil, access.CodedErrorf(codeKafkaRetriable, "%v", err)
	}
	return decoded.JSON, nil, nil
}
