package jsontext

import (
	"slices"
	"strings"
)

// Kind is the type of a JSON value.
type Kind uint8

// The kinds.
const (
	Null Kind = iota
	Bool
	Number
	String
	Array
	Object
)

func (k Kind) String() string {
	return [...]string{"null", "boolean", "number", "string", "array", "object"}[k]
}

// Value is a node of a JSON tree.
type Value struct {
	Kind Kind
	// Text is the content of a string, or the literal of a null, a boolean or a number.
	Text string
	// Items are the elements of an array.
	Items []*Value
	// Members are the members of an object, in the order of the text. Their names differ.
	Members []Member
}

// Member is a name and a value in an object.
type Member struct {
	Name  string
	Value *Value
}

// Is reports whether v is not nil and of the given kind.
func (v *Value) Is(kind Kind) bool {
	return v != nil && v.Kind == kind
}

// Get searches v's members for name. It returns nil if there is none, or if v is nil.
func (v *Value) Get(name string) *Value {
	if v == nil {
		return nil
	}
	for _, m := range v.Members {
		if m.Name == name {
			return m.Value
		}
	}
	return nil
}

// Sorted returns a copy of v in which the members of every object are sorted by name.
func (v *Value) Sorted() *Value {
	sorted := &Value{Kind: v.Kind, Text: v.Text}
	for _, item := range v.Items {
		sorted.Items = append(sorted.Items, item.Sorted())
	}
	for _, m := range v.Members {
		sorted.Members = append(sorted.Members, Member{m.Name, m.Value.Sorted()})
	}
	slices.SortFunc(sorted.Members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return sorted
}

// String returns v as JSON without white space.
func (v *Value) String() string {
	return string(v.Append(nil))
}

// Append appends v as JSON without white space.
func (v *Value) Append(dst []byte) []byte {
	switch v.Kind {
	case String:
		return AppendString(dst, v.Text)
	case Array:
		dst = append(dst, '[')
		for i, item := range v.Items {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = item.Append(dst)
		}
		return append(dst, ']')
	case Object:
		dst = append(dst, '{')
		for i, m := range v.Members {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = append(AppendString(dst, m.Name), ':')
			dst = m.Value.Append(dst)
		}
		return append(dst, '}')
	}
	return append(dst, v.Text...)
}

// AppendString appends s, which must be UTF-8, as a JSON string. Like Java's Jackson it escapes only
// quotes, backslashes and control characters, so the result is not safe inside HTML.
func AppendString(dst []byte, s string) []byte {
	const (
		special   = "\"\\\b\f\n\r\t"
		escapes   = `"\bfnrt`
		hexDigits = "0123456789ABCDEF"
	)
	dst = append(dst, '"')
	for _, c := range []byte(s) {
		if c >= ' ' && c != '"' && c != '\\' {
			dst = append(dst, c)
		} else if i := strings.IndexByte(special, c); i >= 0 {
			dst = append(dst, '\\', escapes[i])
		} else {
			dst = append(dst, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&0xf])
		}
	}
	return append(dst, '"')
}
