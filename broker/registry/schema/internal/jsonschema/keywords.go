package jsonschema

import (
	"slices"
	"strconv"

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

// replaceItems replaces the library's validation of an array's remaining items, which keeps an error for each of them,
// with one that stops at the first error.
func replaceItems(s *library.Schema) {
	rest := remainingItems{len(s.PrefixItems), s.Items2020}
	s.Items2020 = nil
	switch items := s.Items.(type) {
	case *library.Schema:
		rest, s.Items, s.AdditionalItems = remainingItems{0, items}, nil, nil
	case []*library.Schema:
		if additional, ok := s.AdditionalItems.(*library.Schema); ok {
			rest, s.AdditionalItems = remainingItems{len(items), additional}, nil
		}
	}
	if rest.schema != nil {
		s.Extensions = append(slices.Clip(s.Extensions), rest)
	}
}

type remainingItems struct {
	from   int
	schema *library.Schema
}

func (r remainingItems) Validate(ctx *library.ValidatorContext, value any) {
	items, _ := value.([]any)
	for i := r.from; i < len(items); i++ {
		if err := ctx.Validate(r.schema, items[i], []string{strconv.Itoa(i)}); err != nil {
			ctx.AddErr(err)
			return
		}
	}
}
