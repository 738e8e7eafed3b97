package differential

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file compares Kafka's response with pawl's, by walking both kmsg structs with reflection. Two kinds
// of value cannot be compared literally:
//   - Some values, such as topic ids and member ids, are chosen by each broker for itself. Such a kind of
//     value is a symbol. Kafka's and pawl's values are paired when they first appear together, and must
//     correspond from then on (symbols.go).
//   - The order of an array is mostly arbitrary. Each element therefore gets a key, such as its topic name
//     or partition number, and is compared with the other broker's element that has the same key.

// keyFields are the fields by which the elements of two arrays are matched. An element's key consists
// of those of them that it has.
var keyFields = strings.Fields(`Topic Partition Group GroupID TransactionalID ResourceType ResourceName ResourcePatternType Name Key
	User Mechanism ApiKey NodeID Feature Principal Host Operation PermissionType Entity Type`)

// symbolKeyFields are the symbols that serve as the key of an element that has none of the keyFields.
var symbolKeyFields = []string{"MemberID", "ProducerID"}

// comparison finds the differences between two responses to one request.
type comparison struct {
	fields  map[string]Field
	symbols symbols
	// isForeign reports whether a key belongs to another, concurrent request sequence. Such elements
	// are ignored.
	isForeign   func(key string) bool
	differences []Difference
}

func (c *comparison) compareResponses(api string, kafka, pawl kmsg.Response) {
	switch {
	case kafka != nil && pawl != nil:
		c.compareValues(api, nil, reflect.ValueOf(kafka), reflect.ValueOf(pawl))
	case kafka != nil:
		c.addDifference(api, nil, Responded, Closed)
	case pawl != nil:
		c.addDifference(api, nil, Closed, Responded)
	}
}

func (c *comparison) addDifference(path string, keys []string, kafka, pawl string) {
	c.differences = append(c.differences, Difference{Field: path, Keys: slices.Clone(keys), Kafka: kafka, Pawl: pawl})
}

// compareValues compares two values recursively. path names the field, as in "Fetch.Topics.Partitions", and
// keys identify the enclosing array elements.
func (c *comparison) compareValues(path string, keys []string, kafka, pawl reflect.Value) {
	name := path[strings.LastIndexByte(path, '.')+1:]
	reportDifference := func() { c.addDifference(path, keys, format(name, kafka), format(name, pawl)) }
	symbol := cmp.Or(c.fields[path].Symbol, symbolFields[name])
	kind := kafka.Kind()
	switch {
	case !kafka.IsValid() || !pawl.IsValid() || kafka.Type() != pawl.Type(): // a null, or different types
		if kafka.IsValid() || pawl.IsValid() {
			reportDifference()
		}
	case kind == reflect.Pointer || kind == reflect.Interface:
		c.compareValues(path, keys, kafka.Elem(), pawl.Elem())
	case kind == reflect.Struct && kafka.Type() != tagsType:
		c.compareStructs(path, keys, kafka, pawl)
	case kind == reflect.Slice && kafka.Type().Elem().Kind() != reflect.Uint8:
		if kafka.Len()+pawl.Len() == 0 && kafka.IsNil() != pawl.IsNil() { // a null array and an empty one
			reportDifference()
		}
		c.compareArrays(path, keys, kafka, pawl)
	case symbol != "": // a broker-chosen value, which is paired when it first appears
		if !c.symbols.pair(symbol, kafka.Interface(), pawl.Interface()) {
			reportDifference()
		}
	case kafka.Comparable() && kafka.Equal(pawl): // equal
	case format(name, kafka) != format(name, pawl): // bytes and tagged fields are compared as text
		reportDifference()
	}
}

// compareStructs compares two structs field by field, except for error messages. If the error codes differ, only
// that is reported.
func (c *comparison) compareStructs(path string, keys []string, kafka, pawl reflect.Value) {
	if code := kafka.FieldByName("ErrorCode"); code.IsValid() && !code.Equal(pawl.FieldByName("ErrorCode")) {
		c.compareValues(path+".ErrorCode", keys, code, pawl.FieldByName("ErrorCode"))
		return // the other fields follow from the error
	}
	for i := range kafka.NumField() {
		field := kafka.Type().Field(i)
		if !field.IsExported() || strings.HasSuffix(field.Name, "ErrorMessage") {
			continue
		}
		path := path + "." + field.Name
		kafkaField := kafka.Field(i)
		pawlField := pawl.Field(i)
		if convert := c.fields[path].Convert; convert != nil {
			kafkaField = reflect.ValueOf(convert(kafkaField.Interface()))
			pawlField = reflect.ValueOf(convert(pawlField.Interface()))
		}
		c.compareValues(path, keys, kafkaField, pawlField)
	}
}

// element is an array element with the key by which it is matched.
type element struct {
	key     string
	topicID string // breaks ties between equal keys; Kafka's id if it is paired
	value   reflect.Value
}

func (e element) errorCode() int64 {
	if e.value.Kind() == reflect.Struct {
		if code := e.value.FieldByName("ErrorCode"); code.IsValid() {
			return code.Int()
		}
	}
	return 0
}

func (e element) hasNullTopic() bool {
	if e.value.Kind() != reflect.Struct {
		return false
	}
	topic := e.value.FieldByName("Topic")
	return topic.Kind() == reflect.Pointer && topic.IsNil()
}

// closest returns the index of the most similar candidate with the same key, or -1. Keys repeat if a
// request names something twice. The weights rank an equal error code above an equal topic id, and that
// above agreement on a null topic name.
func (e element) closest(candidates []element) int {
	best, bestScore := -1, -1
	for i, c := range candidates {
		if c.key != e.key {
			continue
		}
		score := 0
		if c.errorCode() == e.errorCode() {
			score += 4
		}
		if c.topicID == e.topicID {
			score += 2
		}
		if c.hasNullTopic() == e.hasNullTopic() { // a null name and an empty one give the same key
			score++
		}
		if score > bestScore {
			best = i
			bestScore = score
		}
	}
	return best
}

// compareArrays matches the elements of two arrays by key, compares the pairs and reports the others as
// Absent.
func (c *comparison) compareArrays(path string, keys []string, kafka, pawl reflect.Value) {
	// toKafka has an entry for each of pawl's paired values, and toPawl for each of Kafka's. Only pawl's
	// values need translating.
	unmatched := c.keyedElements(path, pawl, c.symbols.toKafka, c.symbols.toKafka) // pawl's elements
	for _, k := range c.keyedElements(path, kafka, c.symbols.toPawl, nil) {
		i := k.closest(unmatched)
		if i < 0 {
			c.addDifference(path, append(keys, k.key), format("", k.value), Absent)
			continue
		}
		c.compareValues(path, append(keys, k.key), k.value, unmatched[i].value)
		unmatched = slices.Delete(unmatched, i, i+1)
	}
	for _, p := range unmatched {
		c.addDifference(path, append(keys, p.key), Absent, format("", p.value))
	}
}

// keyedElements returns one broker's array elements with their keys. A key that is a symbol always has Kafka's
// value, so that the keys of both brokers match. paired tells which of this broker's symbol values have
// been paired. translation maps them to Kafka's values, and is nil for Kafka's own array.
func (c *comparison) keyedElements(path string, array reflect.Value, paired, translation map[symbolValue]any) (elements []element) {
	for i := range array.Len() {
		e := element{value: array.Index(i)}
		switch {
		case c.fields[path].Ordered:
			e.key = fmt.Sprint("#", i)
		case e.value.Kind() == reflect.Struct:
			// The key is the element's names, or else its member id or producer id, or else its topic id.
			// An id counts only once it is paired, since the brokers' values cannot be matched before.
			e.key = namedKey(e.value)
			if e.key == "" {
				e.key = symbolKey(e.value, symbolKeyFields, paired, translation)
			}
			e.topicID = symbolKey(e.value, []string{"TopicID"}, paired, translation)
			e.key = cmp.Or(e.key, e.topicID)
			if id := e.value.FieldByName("TopicID"); id.IsValid() && e.topicID == "" {
				e.topicID = formatUnquoted(id)
			}
		default:
			e.key = formatUnquoted(e.value)
		}
		if !c.isForeign(e.key) {
			elements = append(elements, e)
		}
	}
	return elements
}

// namedKey joins the values of a struct's keyFields.
func namedKey(v reflect.Value) string {
	var parts []string
	for i := range v.NumField() {
		if !slices.Contains(keyFields, v.Type().Field(i).Name) {
			continue
		}
		field := v.Field(i)
		if field.Kind() == reflect.Slice { // a set, such as the components of a quota entity
			for j := range field.Len() {
				parts = append(parts, formatUnquoted(field.Index(j)))
			}
			slices.Sort(parts)
		} else if text := formatUnquoted(field); text != "" && text != "null" {
			parts = append(parts, text)
		}
	}
	return strings.Join(parts, " ")
}

// symbolKey returns Kafka's value for the first of the named fields whose value is paired, or "".
func symbolKey(v reflect.Value, names []string, paired, translation map[symbolValue]any) string {
	for _, name := range names {
		field := v.FieldByName(name)
		if !field.IsValid() {
			continue
		}
		value := symbolValue{name, field.Interface()}
		if kafka, ok := translation[value]; ok {
			return formatUnquoted(reflect.ValueOf(kafka))
		}
		if _, ok := paired[value]; ok {
			return formatUnquoted(field)
		}
	}
	return ""
}
