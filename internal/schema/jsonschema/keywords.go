package jsonschema

import (
	library "github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
)

// replaceKeywords replaces the library's implementations of enum, const, uniqueItems and the regex format with ones
// whose time is linear in the size of the validated value. They compare values by valueKey, a string that is the same
// exactly for the values that JSON Schema calls equal.
func replaceKeywords(s *library.Schema) {
	var values *enum
	if s.Enum != nil {
		values = newEnum(s.Enum.Values)
	}
	// A const is an enum of one value. If the schema also has an enum that lacks this value, nothing is valid.
	if s.Const != nil {
		constant := []any{*s.Const}
		if values != nil && !values.keys[valueKey(*s.Const)] {
			constant = nil
		}
		values = newEnum(constant)
	}
	if values != nil {
		s.Extensions = append(s.Extensions, values)
	}
	if s.UniqueItems {
		s.Extensions = append(s.Extensions, uniqueItems{})
	}
	s.Enum, s.Const, s.UniqueItems = nil, nil, false
	if s.Format != nil && s.Format.Name == "regex" {
		s.Format = &library.Format{Name: "regex", Validate: validateRegexFormat}
	}
}

type enum struct {
	values []any
	// keys has the valueKey of each value.
	keys  map[string]bool
	types typeSet // the JSON types that occur among the values
}

func newEnum(values []any) *enum {
	e := &enum{values: values, keys: map[string]bool{}}
	for _, value := range values {
		e.keys[valueKey(value)] = true
		e.types |= typeOf(value)
	}
	return e
}

func (e *enum) Validate(ctx *library.ValidatorContext, value any) {
	if !e.keys[valueKey(value)] {
		ctx.AddError(&kind.Enum{Got: value, Want: e.values})
	}
}

type uniqueItems struct{}

func (uniqueItems) Validate(ctx *library.ValidatorContext, value any) {
	items, _ := value.([]any)
	indexes := make(map[string]int, len(items))
	for i, item := range items {
		key := valueKey(item)
		if first, repeated := indexes[key]; repeated {
			ctx.AddError(&kind.UniqueItems{Duplicates: [2]int{first, i}})
			return
		}
		indexes[key] = i
	}
}
