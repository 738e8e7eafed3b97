package chaoscmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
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
	value, _ := decodeJSON(document)
	for name := range strings.SplitSeq(path, ".") {
		object, _ := value.(map[string]any)
		value = object[name]
	}
	return fmt.Sprint(value), value != nil
}

func decodeJSON(document []byte) (value any, err error) {
	const schemaPrefixBytes = 5 // of Confluent's wire format
	if len(document) > schemaPrefixBytes && document[0] == 0 {
		document = document[schemaPrefixBytes:]
	}
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber()
	err = decoder.Decode(&value)
	return value, err
}

// identify returns the parts of a record that the program must preserve.
func (o *options) identify(r *kgo.Record) (id compare.Record) {
	if o.match == "" && len(o.inputs) > 0 || o.ordered {
		id.Key = string(r.Key)
	}
	var ok bool
	if id.Value, ok = o.matcher(r); !ok {
		id.Value = fmt.Sprintf("(no %s) %s", o.match, r.Value)
	}
	return id
}

// recordChecker returns a function that rejects input with which no output could prove the expectation. Its argument
// place names the record.
func (o *options) recordChecker() func(r *kgo.Record, place string) error {
	type occurrence struct {
		record *kgo.Record
		place  string
	}
	seen := map[compare.Record]occurrence{}
	return func(r *kgo.Record, place string) error {
		if len(o.outputs) == 0 {
			return nil
		}
		if _, ok := o.matcher(r); !ok {
			if _, err := decodeJSON(r.Value); err != nil && strings.HasPrefix(o.match, "json:") {
				return fmt.Errorf("%s: the value is not JSON, which --match %s needs: %w", place, o.match, err)
			}
			return fmt.Errorf("%s: the record has no %s for --match", place, o.match)
		}
		id := o.identify(r)
		earlier, repeated := seen[id]
		switch {
		case o.ordered && id.Key == "":
			return fmt.Errorf("%s: --ordered needs records with keys", place)
		case !repeated:
			seen[id] = occurrence{r, place}
		// Exactly-once counts equal records, and it does not matter which of them were output.
		case o.expect == atLeastOnce || o.ordered || !isEqual(earlier.record, r):
			return fmt.Errorf("%s and %s have the same %s, so a duplicate of one could hide the loss of the other; "+
				"make the records distinct, or --match a unique field", earlier.place, place, cmp.Or(o.match, "key and value"))
		}
		return nil
	}
}

func isEqual(a, b *kgo.Record) bool {
	return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) && reflect.DeepEqual(a.Headers, b.Headers)
}
