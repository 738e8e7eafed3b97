package jsonschema

import (
	"encoding/json"
	"strings"
)

// typeSet is a set of JSON types. "number" is split into two disjoint types.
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

// typeNames has "number" before its parts.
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

// typeOf returns typeNumber for every number.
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
