//go:build interop

package interop

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
)

// sample is a value of a generated schema, which has a topic of its own.
type sample struct {
	Topic   string
	Schema  string // Avro's JSON, or a Protobuf file descriptor in base64
	Message string // the Protobuf type, or empty for Avro
	Value   json.RawMessage
	Record  []byte // the serialized value, once it has been written

	followsMap bool // the serializers disagree on its message indexes
}

type schemaGenerator struct {
	*rand.Rand
	names int
}

func (g *schemaGenerator) name() string {
	g.names++
	return fmt.Sprint("n", g.names)
}

// The first avroLeafKinds of the kinds of Avro type contain no other type.
const avroLeafKinds, avroKinds = 9, 13

// avro returns a schema of the given kind, and a value in Avro's JSON encoding.
func (g *schemaGenerator) avro(kind int) (schema, value string) {
	name := g.name()
	text := `"` + strings.Repeat("aÿ", 1+g.IntN(70)) + `"`
	if kind < avroLeafKinds {
		leaf := [avroLeafKinds][2]string{
			{`"bytes"`, text},
			{`{"type":"bytes","note":"x"}`, `"\u0002a"`}, // begins with what could be its length
			{`"string"`, text},
			{`"boolean"`, "true"},
			{`"int"`, fmt.Sprint(-g.Int32())},
			{`"long"`, fmt.Sprint(g.Int64N(1 << 50))},
			{`"double"`, fmt.Sprint(g.IntN(100), ".5")},
			{`{"type":"fixed","name":"` + name + `","size":2}`, `"aÿ"`},
			{`{"type":"enum","name":"` + name + `","symbols":["A","B"]}`, `"B"`},
		}[kind]
		return leaf[0], leaf[1]
	}
	schema, value = g.avro(g.IntN(avroKinds))
	outer := [avroKinds - avroLeafKinds][2]string{
		{`{"type":"array","items":` + schema + `}`, "[" + value + "," + value + "]"},
		{`{"type":"map","values":` + schema + `}`, `{"k":` + value + "}"},
		{`{"type":"record","name":"` + name + `","fields":[{"name":"f","type":` + schema + `}]}`, `{"f":` + value + "}"},
		{`["null","bytes"]`, `{"bytes":` + text + "}"},
	}[kind-avroLeafKinds]
	return outer[0], outer[1]
}

// message returns a Protobuf message with random maps and nested messages, and a sample of each type. With mapsLast it
// follows the manual's advice, and only the indexes tell the types apart. Otherwise each has a field number of its own.
func (g *schemaGenerator) message(scope string, depth int, mapsLast bool) (text string, samples []sample) {
	name := g.name()
	fullName, number := scope+".M"+name, 10+g.names
	if mapsLast {
		number = 10
	}
	text = fmt.Sprintf("message M%s { string %s = %d; ", name, name, number)
	value := fmt.Sprintf(`{%q:"é"`, name)
	hasMap := false
	for i := range 2 * depth {
		if g.IntN(3) == 0 || hasMap && mapsLast {
			hasMap = true
			text += fmt.Sprintf("map<string, int32> m%d = %d; ", i, i+1)
			value += fmt.Sprintf(`,"m%d":{"k":%d}`, i, i)
			continue
		}
		nestedText, nested := g.message(fullName, depth-1, mapsLast)
		text += nestedText
		for _, s := range nested {
			s.followsMap = s.followsMap || hasMap
			samples = append(samples, s)
		}
	}
	return text + "} ", append([]sample{{Message: fullName, Value: []byte(value + "}")}}, samples...)
}
