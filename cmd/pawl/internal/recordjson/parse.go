package recordjson

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
)

// This file reads the JSON of a Record. It walks a jsontext tree, since encoding/json takes several times as long.

// maxDepth leaves room for any decoded value.
const maxDepth = 1000

// Parse returns the key, value, headers and timestamp of a line. Absent fields are null.
func Parse(line []byte) (*kgo.Record, error) {
	r, _, err := ParseDecoded(line)
	return r, err
}

// ParseDecoded is Parse that also returns the field Record.Decoded.
func ParseDecoded(line []byte) (r *kgo.Record, decoded []string, err error) {
	scratch := jsontext.NewScratch()
	defer scratch.Release()
	object, err := scratch.Parse(line, maxDepth)
	if err != nil {
		return nil, nil, fmt.Errorf("want one whole JSON object on each line, as jq -c prints it: %w", err)
	}
	if object.Kind != jsontext.Object {
		return nil, nil, errors.New("not a single JSON object")
	}
	if err := jsontext.CheckSurrogates(line); err != nil {
		return nil, nil, fmt.Errorf("%w: give such bytes in base64", err)
	}
	var p parser
	r = p.record(object)
	if p.err != nil {
		return nil, nil, p.err
	}
	return r, p.decoded, nil
}

// parser keeps the first error, after which its results have no meaning.
type parser struct {
	err     error
	decoded []string
}

func (p *parser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf(format, args...)
	}
}

// has reports whether a member is of a kind. Any other kind but null is an error, which says what is wanted.
func (p *parser) has(m jsontext.Member, kind jsontext.Kind, want string) bool {
	if m.Value.Kind != kind && m.Value.Kind != jsontext.Null {
		p.fail("%s is a JSON %s, want %s", m.Name, m.Value.Kind, want)
	}
	return m.Value.Kind == kind
}

func (p *parser) record(object *jsontext.Value) *kgo.Record {
	r := new(kgo.Record)
	var parts keyAndValue
	var hasDecodedKey, hasDecodedValue bool
	for _, m := range object.Members {
		switch strings.ToLower(m.Name) {
		case "pawl_record":
			if tag, _ := p.integer(m); tag != 0 && tag != TagValue {
				p.fail("pawl_record is %d, want %d", tag, TagValue)
			}
		case "topic":
			p.has(m, jsontext.String, "a string or null")
		case "partition", "offset":
			p.integer(m)
		case "timestamp":
			r.Timestamp = p.timestamp(m)
		case "headers":
			r.Headers = p.headers(m)
		case "decoded":
			p.decoded = p.partNames(m)
		case "key_decoded":
			hasDecodedKey = true
		case "value_decoded":
			hasDecodedValue = true
		default:
			p.part(m, &parts)
		}
	}
	r.Key, r.Value = p.either(parts.key, parts.keyBase64), p.either(parts.value, parts.valueBase64)
	if hasDecodedKey && r.Key == nil || hasDecodedValue && r.Value == nil {
		p.fail("key_decoded and value_decoded only describe a key and a value, and cannot replace them")
	}
	return r
}

func (p *parser) partNames(list jsontext.Member) (names []string) {
	const want = `a list with "key", "value" or both`
	p.has(list, jsontext.Array, want)
	for _, item := range list.Value.Items {
		if item.Text != "key" && item.Text != "value" {
			p.fail("%s has another item, want %s", list.Name, want)
		}
		names = append(names, item.Text)
	}
	return names
}

func (p *parser) integer(m jsontext.Member) (i int64, isPresent bool) {
	if !p.has(m, jsontext.Number, "an integer") {
		return 0, false
	}
	i, err := strconv.ParseInt(m.Value.Text, 10, 64)
	if err != nil {
		p.fail("%s is %.40s, want an integer of 64 bits", m.Name, m.Value.Text)
	}
	return i, true
}

func (p *parser) timestamp(m jsontext.Member) time.Time {
	millis, isPresent := p.integer(m)
	if !isPresent {
		return time.Time{}
	}
	if millis > MaxTimestamp || millis < -MaxTimestamp {
		p.fail("timestamp %d is not between the years 1678 and 2262: give milliseconds, or null for the current time", millis)
	}
	return time.UnixMilli(millis)
}

func (p *parser) headers(list jsontext.Member) (headers []kgo.RecordHeader) {
	const want = "a list of objects with a key and a value"
	p.has(list, jsontext.Array, want)
	for _, item := range list.Value.Items {
		if item.Kind != jsontext.Object {
			p.fail("headers has a JSON %s, want %s", item.Kind, want)
		}
		var parts keyAndValue
		for _, m := range item.Members {
			p.part(m, &parts)
		}
		if parts.keyBase64 != nil { // the text is then only an approximation
			parts.key = parts.keyBase64
		}
		headers = append(headers, kgo.RecordHeader{Key: string(parts.key), Value: p.either(parts.value, parts.valueBase64)})
	}
	return headers
}

// keyAndValue has the bytes of the four fields that records and headers share. Those that are absent or null are nil.
type keyAndValue struct{ key, keyBase64, value, valueBase64 []byte }

func (p *parser) part(m jsontext.Member, parts *keyAndValue) {
	switch strings.ToLower(m.Name) {
	case "key":
		parts.key = p.text(m, "a string or null")
	case "value":
		parts.value = p.text(m, `a string or null; write JSON as a string, as in "value":"{\"id\":7}"`)
	case "key_base64":
		parts.keyBase64 = p.base64(m)
	case "value_base64":
		parts.valueBase64 = p.base64(m)
	default:
		p.fail("unknown field %.40q", m.Name)
	}
}

func (p *parser) text(m jsontext.Member, want string) []byte {
	if !p.has(m, jsontext.String, want) {
		return nil
	}
	return []byte(m.Value.Text)
}

func (p *parser) base64(m jsontext.Member) []byte {
	if !p.has(m, jsontext.String, "a string in base64") {
		return nil
	}
	data, err := base64.StdEncoding.DecodeString(m.Value.Text)
	if err != nil {
		p.fail("%s: %w", m.Name, err)
	}
	return data
}

func (p *parser) either(text, binary []byte) []byte {
	if text == nil {
		return binary
	}
	if binary != nil {
		p.fail("a field is given both as text and in base64")
	}
	return text
}
