// Package recordjson is the JSON form of a record, which `pawl consume --json` and
// `pawl dump --records` write and `pawl produce` reads.
package recordjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Record is one line of JSON. Bytes that are not UTF-8 are given in base64, and their
// text field is null.
type Record struct {
	// Tag is TagValue, and may be absent from input. See HasTag.
	Tag         int      `json:"pawl_record,omitempty"`
	Topic       string   `json:"topic"`
	Partition   int32    `json:"partition"`
	Offset      int64    `json:"offset"`
	Timestamp   *int64   `json:"timestamp"` // ms since the Unix epoch
	Key         *string  `json:"key"`
	KeyBase64   []byte   `json:"key_base64,omitempty"`
	Value       *string  `json:"value"`
	ValueBase64 []byte   `json:"value_base64,omitempty"`
	Headers     []Header `json:"headers,omitempty"`
	// KeyDecoded and ValueDecoded repeat a part that names a schema, as JSON. Only pawl chaos sets them.
	KeyDecoded   json.RawMessage `json:"key_decoded,omitempty"`
	ValueDecoded json.RawMessage `json:"value_decoded,omitempty"`
}

// Header is a header of a Record. If KeyBase64 is set, Key is only an approximation.
type Header struct {
	Key         string  `json:"key"`
	KeyBase64   []byte  `json:"key_base64,omitempty"`
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
}

// TagValue is the version of the format.
const TagValue = 1

// MaxTimestamp is the latest timestamp that franz-go can produce, since it converts to nanoseconds.
const MaxTimestamp = math.MaxInt64 / 1_000_000

// HasTag reports whether a line is an exported record rather than a value that happens to be JSON.
// That is an object with a pawl_record field at its top level, even if it is malformed after that field.
func HasTag(line []byte) bool {
	if !bytes.Contains(line, []byte(`"pawl_record"`)) {
		return false
	}
	decoder := json.NewDecoder(bytes.NewReader(line))
	if open, err := decoder.Token(); err != nil || open != json.Delim('{') {
		return false
	}
	for decoder.More() {
		name, err := decoder.Token()
		if name == "pawl_record" {
			return true
		}
		if err != nil {
			return false
		}
		var skipped json.RawMessage
		if err := decoder.Decode(&skipped); err != nil {
			return false
		}
	}
	return false
}

// From converts a record. The result shares its bytes.
func From(r *kgo.Record) Record {
	out := Record{Tag: TagValue, Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: new(r.Timestamp.UnixMilli())}
	out.Key, out.KeyBase64 = textOrBytes(r.Key)
	out.Value, out.ValueBase64 = textOrBytes(r.Value)
	for _, h := range r.Headers {
		header := Header{Key: h.Key}
		_, header.KeyBase64 = textOrBytes([]byte(h.Key))
		header.Value, header.ValueBase64 = textOrBytes(h.Value)
		out.Headers = append(out.Headers, header)
	}
	return out
}

func textOrBytes(field []byte) (text *string, binary []byte) {
	if field != nil && utf8.Valid(field) {
		return new(string(field)), nil
	}
	return nil, field
}

// Parse returns the key, value, headers and timestamp of a line. Absent fields are null.
func Parse(line []byte) (*kgo.Record, error) {
	var parsed Record
	decoder := json.NewDecoder(bytes.NewReader(line))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&parsed); err != nil {
		return nil, explainDecodeError(err)
	}
	hasTrailingData := len(bytes.TrimSpace(line[decoder.InputOffset():])) > 0
	switch {
	case !utf8.Valid(line):
		return nil, errors.New("not UTF-8")
	case hasTrailingData || bytes.TrimSpace(line)[0] != '{':
		return nil, errors.New("not a single JSON object")
	case parsed.Tag != 0 && parsed.Tag != TagValue:
		return nil, fmt.Errorf("pawl_record is %d, want %d", parsed.Tag, TagValue)
	case parsed.Key != nil && parsed.KeyBase64 != nil, parsed.Value != nil && parsed.ValueBase64 != nil,
		slices.ContainsFunc(parsed.Headers, func(h Header) bool { return h.Value != nil && h.ValueBase64 != nil }):
		return nil, errors.New("a field is given both as text and in base64")
	case parsed.KeyDecoded != nil && parsed.Key == nil && parsed.KeyBase64 == nil,
		parsed.ValueDecoded != nil && parsed.Value == nil && parsed.ValueBase64 == nil:
		return nil, errors.New("key_decoded and value_decoded only describe a key and a value, and cannot replace them")
	case parsed.Timestamp != nil && (*parsed.Timestamp > MaxTimestamp || *parsed.Timestamp < -MaxTimestamp):
		return nil, fmt.Errorf("timestamp %d is not between the years 1678 and 2262: give milliseconds, or null for the current time", *parsed.Timestamp)
	}
	r := &kgo.Record{Key: fieldBytes(parsed.Key, parsed.KeyBase64), Value: fieldBytes(parsed.Value, parsed.ValueBase64)}
	if parsed.Timestamp != nil {
		r.Timestamp = time.UnixMilli(*parsed.Timestamp)
	}
	for _, h := range parsed.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(fieldBytes(&h.Key, h.KeyBase64)), Value: fieldBytes(h.Value, h.ValueBase64)})
	}
	return r, nil
}

// explainDecodeError restates a type error without Go's types.
func explainDecodeError(err error) error {
	mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return err
	}
	want := "an integer in range"
	field := mismatch.Field
	switch {
	case field == "":
		return errors.New("not a single JSON object")
	case strings.HasSuffix(field, "_base64"):
		want = "a string in base64"
	case mismatch.Type.Kind() == reflect.String && strings.HasSuffix(field, "value"):
		want = `a string or null; write JSON as a string, as in "value":"{\"id\":7}"`
	case mismatch.Type.Kind() == reflect.String:
		want = "a string or null"
	case strings.HasPrefix(field, "headers"):
		want = "a list of objects with a key and a value"
	}
	return fmt.Errorf("%s is a JSON %s, want %s", mismatch.Field, mismatch.Value, want)
}

func fieldBytes(text *string, binary []byte) []byte {
	if text == nil || binary != nil {
		return binary
	}
	return []byte(*text)
}
