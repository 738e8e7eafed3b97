// Package recordjson is the JSON form of a record, which `pawl consume --json` and
// `pawl dump --records` write and `pawl produce` reads.
package recordjson

import (
	"bytes"
	"encoding/json"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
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
	// Decoded names the parts, "key" or "value", that hold JSON in place of the record's bytes.
	Decoded []string `json:"decoded,omitempty"`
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

// QuotedTag is the name of the field that marks an exported record, as JSON.
const QuotedTag = `"pawl_record"`

// MaxTimestamp is the latest timestamp that franz-go can produce, since it converts to nanoseconds.
const MaxTimestamp = math.MaxInt64 / 1_000_000

// HasTag reports whether a line is an exported record rather than a value that happens to be JSON.
// That is an object with a pawl_record field at its top level, even if it is malformed after that field.
func HasTag(line []byte) bool {
	members, isObject := bytes.CutPrefix(bytes.TrimLeft(line, " \t\r\n"), []byte("{"))
	// The search leaves out the opening quote, because JSON has too many of those.
	if !isObject || !bytes.Contains(members, []byte(QuotedTag[1:])) {
		return false
	}
	if bytes.HasPrefix(members, []byte(QuotedTag)) { // as pawl writes it
		return true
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

// recordFields are the fields of an export that a filter such as jq may keep.
var recordFields = strings.Fields("topic partition offset timestamp key key_base64 value value_base64 headers decoded")

// LacksTag reports whether a text looks like an exported record from which a filter has removed the tag: an object
// with a value, and with only a record's fields.
func LacksTag(text []byte) bool {
	if !bytes.Contains(text, []byte(`"value`)) {
		return false
	}
	scratch := jsontext.NewScratch()
	defer scratch.Release()
	object, err := scratch.Parse(text, maxDepth)
	if err != nil || object.Kind != jsontext.Object {
		return false
	}
	isForeign := func(m jsontext.Member) bool { return !slices.Contains(recordFields, m.Name) }
	hasValue := object.Get("value") != nil || object.Get("value_base64") != nil
	return hasValue && !slices.ContainsFunc(object.Members, isForeign)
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
