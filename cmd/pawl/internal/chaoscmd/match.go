package chaoscmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/compare"
)

// matcher returns the part of a record that --match names, and whether the record has it.
type matcher func(*kgo.Record) (id string, ok bool)

func parseMatcher(text string) (matcher, error) {
	switch kind, name, _ := strings.Cut(text, ":"); {
	case text == "", text == "value":
		return func(r *kgo.Record) (string, bool) { return string(r.Value), true }, nil
	case text == "key":
		return func(r *kgo.Record) (string, bool) { return string(r.Key), r.Key != nil }, nil
	case kind == "header" && name != "":
		return func(r *kgo.Record) (string, bool) { return lastHeader(r, name) }, nil
	case kind == "json" && name != "":
		return func(r *kgo.Record) (string, bool) { return jsonField(r.Value, name) }, nil
	}
	return nil, fmt.Errorf("--match %s: want key, value, header:NAME or json:FIELD", text)
}

func lastHeader(r *kgo.Record, name string) (string, bool) {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == name {
			return string(h.Value), true
		}
	}
	return "", false
}

// jsonField returns the field at a path with dots. A number equals the string of its digits.
func jsonField(document []byte, path string) (string, bool) {
	const schemaPrefixBytes = 5 // of Confluent's wire format
	if len(document) > schemaPrefixBytes && document[0] == 0 {
		document = document[schemaPrefixBytes:]
	}
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber()
	var value any
	if decoder.Decode(&value) != nil {
		return "", false
	}
	for name := range strings.SplitSeq(path, ".") {
		object, _ := value.(map[string]any)
		value = object[name]
	}
	return fmt.Sprint(value), value != nil
}

// identify returns the parts of a record that the program must preserve.
func (o *options) identify(r *kgo.Record) (id compare.Record) {
	if o.match == "" || o.ordered {
		id.Key = string(r.Key)
	}
	var ok bool
	if id.Value, ok = o.matcher(r); !ok {
		id.Value = fmt.Sprintf("(no %s) %s", o.match, r.Value)
	}
	return id
}

// recordChecker returns a function that rejects the input records that could not be matched.
func (o *options) recordChecker() func(*kgo.Record) error {
	seen := map[compare.Record]bool{}
	return func(r *kgo.Record) error {
		if _, ok := o.matcher(r); !ok {
			return fmt.Errorf("the record has no %s for --match", o.match)
		}
		if o.ordered {
			id := o.identify(r)
			if id.Key == "" || seen[id] {
				return errors.New("--ordered needs distinct records with keys")
			}
			seen[id] = true
		}
		return nil
	}
}

// forbidden removes from d what the options allow.
func (o *options) forbidden(d compare.Difference) compare.Difference {
	if o.expect == atLeastOnce {
		d.Duplicated = nil
	}
	if !o.ordered {
		d.Reordered = nil
	}
	return d
}
