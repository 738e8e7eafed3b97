package console

import (
	"bytes"
	"context"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
	"github.com/pawlbroker/pawl/internal/sys/memory"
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
type decodeFunc func(data, header []byte, notation schema.Notation) *decoded

// selector decodes and filters records, and converts those that match.
type selector struct {
	contains      []byte // required in the key or the value, either stored or decoded
	conditions    []*condition
	decode        decodeFunc // nil if there is no registry
	maxFieldBytes int        // size to which keys and values are truncated
}

// view returns the view of a record of batch b, or false if the record does not match.
func (s *selector) view(partition int32, b record.Batch, e codec.Entry) (recordView, bool) {
	key, value := s.decodePart(e, serde.Key, schema.Readable), s.decodePart(e, serde.Value, schema.Readable)
	if !s.isContainedIn(e.Key, key) && !s.isContainedIn(e.Value, value) {
		return recordView{}, false
	}
	if len(s.conditions) > 0 {
		parts := s.searchedParts(e, key, value)
		var matches bool
		// A record that exceeds the largest allowance is shown, rather than hidden.
		err := memory.Run(context.Background(), func(a *memory.Allowance) error {
			matches = s.meetsConditions(a, e, parts)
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

func (s *selector) isContainedIn(data []byte, d *decoded) bool {
	return bytes.Contains(data, s.contains) || d != nil && bytes.Contains(d.JSON, s.contains)
}

// searchedPart is a key or a value in the notation in which a condition compares it.
type searchedPart struct {
	part     serde.Part
	notation schema.Notation
}

// searchedParts adds to a record's readable key and value the other notation, where a condition needs it.
func (s *selector) searchedParts(e codec.Entry, key, value *decoded) map[searchedPart]*decoded {
	parts := map[searchedPart]*decoded{{serde.Key, schema.Readable}: key, {serde.Value, schema.Readable}: value}
	for _, c := range s.conditions {
		searched := c.searchedPart()
		if _, ok := parts[searched]; ok {
			continue
		}
		d := parts[searchedPart{searched.part, schema.Readable}]
		if d != nil && d.Format == schema.Avro {
			d = s.decodePart(e, searched.part, searched.notation)
		}
		parts[searched] = d
	}
	return parts
}

// meetsConditions reports whether all conditions hold for a record. parts is the result of searchedParts. It evaluates
// every condition, so that checkConditions can judge each.
func (s *selector) meetsConditions(a *memory.Allowance, e codec.Entry, parts map[searchedPart]*decoded) bool {
	parsed := map[searchedPart]fields{} // on first use
	fieldsIn := func(searched searchedPart) fields {
		if _, ok := parsed[searched]; !ok {
			parsed[searched] = fieldsOf(a, dataOf(e, searched.part), parts[searched])
		}
		return parsed[searched]
	}
	allHold := true
	for _, c := range s.conditions {
		c.examined = true
		if c.part == "header" {
			allHold = anyHeaderMatches(e, c) && allHold
			continue
		}
		searched := c.searchedPart()
		if mistakenTime.MatchString(c.operand) {
			readable := searchedPart{searched.part, schema.Readable}
			if f := fieldsIn(readable); f.anyAt(f.root, c.path, hasDate) {
				searched = readable // so that the operand does not fit
			}
		}
		allHold = c.holdsIn(fieldsIn(searched)) && allHold
	}
	return allHold
}

func dataOf(e codec.Entry, part serde.Part) []byte {
	if part == serde.Key {
		return e.Key
	}
	return e.Value
}

// decodePart decodes the key or the value of e. It returns nil if that is null or names no schema.
func (s *selector) decodePart(e codec.Entry, part serde.Part, notation schema.Notation) *decoded {
	data := dataOf(e, part)
	if s.decode == nil || data == nil {
		return nil
	}
	var header []byte
	for name, value := range e.Headers() {
		if string(name) == part.Header() {
			header = value
		}
	}
	return s.decode(data, header, notation)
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
	if isDecoded {
		f.format = d.Format
	} else if f.root.Is(jsontext.Number) || f.root.Is(jsontext.Bool) {
		f.root.Kind = jsontext.String // without a schema, the key 7 is a text like the key 007
	}
	return f
}

func anyHeaderMatches(e codec.Entry, c *condition) bool {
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
