package console

import (
	"bytes"
	"cmp"
	"context"

	"github.com/pawlbroker/pawl/internal/memory"
	"github.com/pawlbroker/pawl/internal/registry/schema"
	"github.com/pawlbroker/pawl/internal/registry/schema/jsontext"
	"github.com/pawlbroker/pawl/internal/registry/schema/serde"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxDecodedBytes bounds the JSON of one key or value.
const maxDecodedBytes = 1 << 20

// decoded is a key or a value that names a schema.
type decoded struct {
	serde.Decoded
	err error // why it has no JSON
}

// decodeFunc decodes data by the schema that it or its header names. It returns nil if they name none.
type decodeFunc func(data, header []byte) *decoded

// selector decodes and filters records, and converts those that match.
type selector struct {
	contains      []byte // required in the key or the value
	conditions    []condition
	decode        decodeFunc // nil if there is no registry
	maxFieldBytes int        // size to which keys and values are truncated
}

// view returns the view of a record of batch b, or false if the record does not match.
func (s *selector) view(partition int32, b record.Batch, e codec.Entry) (recordView, bool) {
	if !bytes.Contains(e.Value, s.contains) && !bytes.Contains(e.Key, s.contains) {
		return recordView{}, false
	}
	key, value := s.decodePart(e, e.Key, serde.Key), s.decodePart(e, e.Value, serde.Value)
	if len(s.conditions) > 0 {
		var matches bool
		// A record that exceeds the largest allowance is shown, rather than hidden.
		err := memory.Run(context.Background(), func(a *memory.Allowance) error {
			matches = s.meetsConditions(a, e, key, value)
			return nil
		})
		if err == nil && !matches {
			return recordView{}, false
		}
	}
	view := viewRecord(partition, b, e, s.maxFieldBytes)
	if key != nil {
		view.Key.Decoded = key.view(s.maxFieldBytes)
	}
	if value != nil {
		view.Value.Decoded = value.view(s.maxFieldBytes)
	}
	return view, true
}

// meetsConditions reports whether all conditions hold for a record. key and value are the results of decodePart.
func (s *selector) meetsConditions(a *memory.Allowance, e codec.Entry, key, value *decoded) bool {
	var keyFields, valueFields fields // parsed on first use
	for _, c := range s.conditions {
		var holds bool
		switch c.part {
		case "header":
			holds = anyHeaderMatches(e, c)
		case "key":
			if keyFields.root == nil {
				keyFields = fieldsOf(a, e.Key, key)
			}
			holds = c.holdsIn(keyFields)
		default:
			if valueFields.root == nil {
				valueFields = fieldsOf(a, e.Value, value)
			}
			holds = c.holdsIn(valueFields)
		}
		if !holds {
			return false
		}
	}
	return true
}

// decodePart decodes data, the key or the value of e. It returns nil if that is null or names no schema.
func (s *selector) decodePart(e codec.Entry, data []byte, part serde.Part) *decoded {
	if s.decode == nil || data == nil {
		return nil
	}
	var header []byte
	for name, value := range e.Headers() {
		if string(name) == part.Header() {
			header = value
		}
	}
	return s.decode(data, header)
}

// fieldsOf parses the decoded JSON of a key or a value if there is any, and otherwise its raw data.
func fieldsOf(a *memory.Allowance, data []byte, d *decoded) fields {
	isDecoded := d != nil && d.err == nil
	if isDecoded {
		data = d.JSON
	}
	if a.Charge(len(data)+jsontext.Count(data[:min(len(data), maxDecodedBytes)]).TreeBytes()) != nil {
		return parseFields(nil)
	}
	f := parseFields(data)
	f.wrapsUnions = isDecoded && cmp.Or(d.Format, schema.Avro) == schema.Avro
	return f
}

func anyHeaderMatches(e codec.Entry, c condition) bool {
	for name, value := range e.Headers() {
		if string(name) == c.path[0] && c.holdsFor(&jsontext.Value{Kind: jsontext.String, Text: string(value)}) {
			return true
		}
	}
	return false
}

// decodedView is the JSON of a key or a value, or the reason why it has none.
type decodedView struct {
	SchemaID schema.ID     `json:"schemaId,omitempty"`
	Format   schema.Format `json:"format,omitempty"`
	JSON     *payload      `json:"json,omitempty"`
	Error    string        `json:"error,omitempty"`
}

const maxErrorLength = 500

func (d *decoded) view(maxBytes int) *decodedView {
	v := &decodedView{SchemaID: d.ID, Format: d.Format}
	if d.err != nil {
		v.Error = truncateText(d.err.Error(), maxErrorLength)
		return v
	}
	text := truncateText(string(d.JSON), maxBytes)
	v.JSON = &payload{Encoding: "utf8", Data: text, SizeBytes: len(d.JSON), Truncated: len(text) < len(d.JSON)}
	return v
}
