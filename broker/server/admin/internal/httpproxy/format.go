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

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/internal/sys/memory"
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

// field is the key or the value of a record in a response: a prefix, JSON or bytes in base64, and a suffix.
type field struct {
	prefix, suffix string
	text, binary   []byte
}

func (f field) size() int {
	return len(f.prefix) + len(f.text) + base64.StdEncoding.EncodedLen(len(f.binary)) + len(f.suffix)
}

func (f field) appendTo(body []byte) []byte {
	body = append(append(body, f.prefix...), f.text...)
	return append(base64.StdEncoding.AppendEncode(body, f.binary), f.suffix...)
}

// decode converts a key or value of a record. One that does not fit the format becomes an object with its bytes, never
// null, and the reason follows in key_error or value_error. An error says nothing about the record.
func (p *Proxy) decode(ctx context.Context, f format, r *record.Record, part serde.Part) (field, error) {
	data, name := r.Value, `,"`+string(part)+`":`
	if part == serde.Key {
		data = r.Key
	}
	var text []byte
	var err error
	switch {
	case data == nil:
		return field{prefix: name + "null"}, nil
	case f == binaryFormat:
		return field{prefix: name + `"`, binary: data, suffix: `"`}, nil
	case f == jsonFormat:
		text, err = decodePlainJSON(ctx, data)
	default:
		text, err = p.decodeWithSchema(ctx, data, r, part)
	}
	switch {
	case err == nil:
		return field{prefix: name, text: text}, nil
	case ctx.Err() != nil || !serde.IsRecordError(err):
		return field{}, access.CodedErrorf(codeKafkaRetriable, "%v", err)
	}
	reason, _ := json.Marshal(fmt.Sprintf("%.1000v", err)) // a string always encodes
	return field{prefix: name + `{"undecoded_base64":"`, binary: data, suffix: fmt.Sprintf(`"},"%s_error":%s`, part, reason)}, nil
}

func decodePlainJSON(ctx context.Context, data []byte) (text []byte, err error) {
	err = memory.Run(ctx, func(a *memory.Allowance) (err error) {
		if err := a.Charge(len(data)); err != nil {
			return err
		}
		if text, err = encodeJSON(data); err != nil {
			return fmt.Errorf("not JSON: %w", err)
		}
		return nil
	})
	return text, err
}

func (p *Proxy) decodeWithSchema(ctx context.Context, data []byte, r *record.Record, part serde.Part) ([]byte, error) {
	// A record header may identify the schema, in place of a prefix of the data.
	var guid []byte
	for key, value := range r.Headers() {
		if string(key) == part.Header() {
			guid = value
		}
	}
	// The codec checks no ACLs: a caller that may read a record may see it decoded.
	decoded, err := p.registry.Codec().Decode(ctx, data, guid, maxDecodedBytes)
	return decoded.JSON, err
}
