package jsonschema

import (
	"encoding/json"
	"strings"
)

// typeSet is a set of JSON Schema types. Every "integer" is also a "number", so "number" has two bits: typeInteger, and
// typeFraction for all other numbers. A schema has no name for typeFraction alone.
type typeSet uint8

const (
	typeNull typeSet = 1 << iota
	typeBoolean
	typeInteger
	typeFraction
	typeString
	typeArray
	typeObject

	typeNumber = typeInteger | typeFraction
	allTypes   = typeObject<<1 - 1
)

// typeNames lists "number" before "integer", so that typeSet.names describes a set with both bits as "number".
var typeNames = []struct {
	name  string
	types typeSet
}{
	{"null", typeNull}, {"boolean", typeBoolean}, {"number", typeNumber}, {"integer", typeInteger},
	{"string", typeString}, {"array", typeArray}, {"object", typeObject},
}

func typesNamed(names []string) typeSet {
	var types typeSet
	for _, name := range names {
		for _, t := range typeNames {
			if t.name == name {
				types |= t.types
			}
		}
	}
	return types
}

// typeOf returns the type of a decoded JSON value. It returns typeNumber for every number, even an integer.
func typeOf(value any) typeSet {
	switch value.(type) {
	case bool:
		return typeBoolean
	case json.Number:
		return typeNumber
	case string:
		return typeString
	case []any:
		return typeArray
	case map[string]any:
		return typeObject
	}
	return typeNull
}

func (s typeSet) names() []string {
	var names []string
	for _, t := range typeNames {
		if s&t.types == t.types {
			names = append(names, t.name)
			s &^= t.types
		}
	}
	return names
}

func (s typeSet) String() string {
	switch s {
	case 0:
		return "no value"
	case allTypes:
		return "any type"
	}
	return strings.Join(s.names(), " or ")
}
