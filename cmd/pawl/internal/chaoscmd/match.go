package chaoscmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
	"github.com/pawlbroker/pawl/workloads/chaos/compare"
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
		return func(r *kgo.Record) (string, bool) { return jsonField(r.Value, name, schema.JSON) }, nil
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

// jsonField returns the field at a path with dots. A number equals the string of its digits. format is that from
// which the document was decoded, and a path names the same field in every format.
func jsonField(document []byte, path string, format schema.Format) (string, bool) {
	value, _ := decodeJSON(document)
	for name := range strings.SplitSeq(path, ".") {
		object, _ := value.(map[string]any)
		value = object[name]
		switch {
		case value != nil:
		case format == schema.Protobuf:
			value = object[protobufJSONName(name)]
		case format == schema.Avro:
			_, branch := unionBranch(object)
			record, _ := branch.(map[string]any)
			value = record[name]
		}
	}
	if name, branch := unionBranch(value); format == schema.Avro && avroTypeName.MatchString(name) {
		value = branch
	}
	return fmt.Sprint(value), value != nil
}

// avroTypeName matches the primitive types and the full names, unlike the name of a record's only field.
var avroTypeName = regexp.MustCompile(`^(string|bytes|int|long|float|double|boolean)$|\.`)

// unionBranch returns the only member of an object, which is how Avro's JSON encoding wraps the value of a union.
func unionBranch(value any) (name string, branch any) {
	if object, _ := value.(map[string]any); len(object) == 1 {
		for name, branch := range object {
			return name, branch
		}
	}
	return "", nil
}

var underscores = regexp.MustCompile(`_+[^_]?`)

// protobufJSONName returns the default name of a field in Protobuf's JSON mapping, such as orderId for order_id.
func protobufJSONName(name string) string {
	return underscores.ReplaceAllStringFunc(name, func(s string) string { return strings.ToUpper(strings.TrimLeft(s, "_")) })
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

// findMatched applies the matcher to a record. A field is found in any value that the registry can decode. A whole key
// or value is decoded only if the input's is encoded, and is otherwise compared by its bytes.
func (o *options) findMatched(r *kgo.Record) (id string, ok bool) {
	if path, isField := strings.CutPrefix(o.match, "json:"); isField {
		if value, err := o.decoder.decode(r, serde.Value); err == nil {
			return jsonField(value.JSON, path, value.Format)
		}
		return o.matcher(r)
	}
	plain := kgo.Record{Key: o.plainKey(r), Value: r.Value, Headers: r.Headers}
	if o.encoding.Value.Enabled {
		plain.Value = o.decoder.text(r, serde.Value)
	}
	return o.matcher(&plain)
}

func (o *options) plainKey(r *kgo.Record) []byte {
	if o.encoding.Key.Enabled {
		return o.decoder.text(r, serde.Key)
	}
	return r.Key
}

// undecodable returns an error if --match needs a value that names a schema but cannot be decoded with it.
func (o *options) undecodable(r *kgo.Record) error {
	_, err := o.decoder.decode(r, serde.Value)
	if errors.Is(err, serde.ErrNoSchema) || !strings.HasPrefix(o.match, "json:") {
		return nil
	}
	return err
}

// identify returns the parts of a record that the program must preserve.
func (o *options) identify(r *kgo.Record) (id compare.Record) {
	if o.match == "" && len(o.inputs) > 0 || o.ordered {
		id.Key = string(o.plainKey(r))
	}
	var ok bool
	if id.Value, ok = o.findMatched(r); !ok {
		id.Value = fmt.Sprintf("(no %s) %s", o.match, o.decoder.text(r, serde.Value))
		if err := o.undecodable(r); err != nil {
			id.Value = fmt.Sprintf("(%v) %s", err, r.Value)
		}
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
		if !o.comparesRecords() {
			return nil
		}
		if _, ok := o.findMatched(r); !ok {
			if err := o.undecodable(r); err != nil {
				return fmt.Errorf("%s: the value cannot be decoded, which --match %s needs: %w", place, o.match, err)
			}
			if _, err := decodeJSON(o.decoder.text(r, serde.Value)); err != nil && strings.HasPrefix(o.match, "json:") {
				return fmt.Errorf("%s: the value is not JSON, which --match %s needs: %w", place, o.match, err)
			}
			return fmt.Errorf("%s: the record has no %s for --match", place, o.match)
		}
		id := o.identify(r)
		earlier, repeated := seen[id]
		switch {
		case o.ordered && id.Key == "":
			return fmt.Errorf("%s: --ordered needs records with keys", place)
		case o.sink != "" && !isRowID(id.Value):
			return fmt.Errorf("%s: --sink cannot print the id %.60q, which is empty, has several lines, or begins or ends with white space", place, id.Value)
		case !repeated:
			seen[id] = occurrence{r, place}
		// Exactly-once counts equal records, and it does not matter which of them were output. A sink may merge them.
		case o.expect == atLeastOnce || o.ordered || o.sink != "" || !isEqual(earlier.record, r):
			return fmt.Errorf("%s and %s have the same %s, so a duplicate of one could hide the loss of the other; "+
				"make the records distinct, or --match a unique field", earlier.place, place, cmp.Or(o.match, "key and value"))
		}
		return nil
	}
}

func isEqual(a, b *kgo.Record) bool {
	return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) && reflect.DeepEqual(a.Headers, b.Headers)
}
