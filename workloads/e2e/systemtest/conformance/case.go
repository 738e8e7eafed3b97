// Package conformance sends the same requests to two brokers and compares their
// responses. Cases are text, so that one case covers every version of its API.
package conformance

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Case is a request of any version.
type Case struct {
	Key  kmsg.Key
	Name string // the API's name and the label
	Body string // a JSON object with kmsg's field names
}

// ParseCases reads lines of the form `API [label] {body}`. An indented line
// continues the previous one, and # begins a comment line.
func ParseCases(text string) (cases []Case, err error) {
	keys := map[string]kmsg.Key{}
	for key := range kmsg.Key(kmsg.MaxKey + 1) {
		keys[key.Name()] = key
	}
	for line := range strings.Lines(strings.ReplaceAll(text, "\n ", " ")) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		name, body, found := strings.Cut(line, " {")
		api, _, _ := strings.Cut(name, " ")
		key, known := keys[api]
		if !found || !known {
			return nil, fmt.Errorf("want an API name and a JSON object: %s", line)
		}
		cases = append(cases, Case{key, name, "{" + body})
	}
	return cases, nil
}

// TopicIDs maps topic names to their ids on one broker.
type TopicIDs map[string][16]byte

// Request builds the request. Fields that the body omits have Kafka's defaults, and
// a topic id is written as the topic's name.
func (c Case) Request(version int16, ids TopicIDs) (kmsg.Request, error) {
	req := c.Key.Request()
	if err := ids.decode([]byte(c.Body), reflect.ValueOf(req).Elem()); err != nil {
		return nil, fmt.Errorf("%s: %w", c.Name, err)
	}
	req.SetVersion(version)
	return req, nil
}

// decode is json.Unmarshal into v, except that structs start with Kafka's defaults, and a string in place
// of a topic id (an array of 16 bytes) is looked up as a topic name.
func (ids TopicIDs) decode(text json.RawMessage, v reflect.Value) error {
	switch {
	case v.Kind() == reflect.Struct:
		return ids.decodeStruct(text, v)
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		var elements []json.RawMessage
		err := json.Unmarshal(text, &elements)
		v.Set(reflect.MakeSlice(v.Type(), len(elements), len(elements)))
		for i := 0; i < len(elements) && err == nil; i++ {
			err = ids.decodeStruct(elements[i], v.Index(i))
		}
		return err
	case v.Kind() == reflect.Array && text[0] == '"':
		id, ok := ids[strings.Trim(string(text), `"`)]
		if !ok {
			return fmt.Errorf("topic %s has no id", text)
		}
		v.Set(reflect.ValueOf(id))
		return nil
	}
	return json.Unmarshal(text, v.Addr().Interface())
}

func (ids TopicIDs) decodeStruct(text json.RawMessage, v reflect.Value) error {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(text, &fields); err != nil {
		return err
	}
	v.Addr().Interface().(interface{ Default() }).Default()
	for name, value := range fields {
		field := v.FieldByName(name)
		if !field.IsValid() {
			return fmt.Errorf("%v has no field %s", v.Type(), name)
		}
		if err := ids.decode(value, field); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}
