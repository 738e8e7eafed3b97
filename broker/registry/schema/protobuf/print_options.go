package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// This file prints the options of a compiled schema as .proto text: as "option name = value;" lines (optionLines), or
// in brackets after a declaration (bracketed). The registry identifies a schema by its printed text, so the output must
// not vary between builds.

func (p *printer) optionLines(declaration protoreflect.Descriptor) {
	for _, option := range p.options(declaration.Options(), declaration.FullName()) {
		p.line("option %s;", option)
	}
}

func bracketed(options []string) string {
	if len(options) == 0 {
		return ""
	}
	return " [" + strings.Join(options, ", ") + "]"
}

// options returns "name = value" for each option in the order of their numbers, since a descriptor
// keeps no other order. It omits options that no import defines.
func (p *printer) options(options proto.Message, scope protoreflect.FullName) []string {
	if p.err != nil || !options.ProtoReflect().IsValid() {
		return nil
	}
	// A descriptor's custom options are unknown fields until they are decoded with the file's types.
	encoded, err := proto.MarshalOptions{AllowPartial: true}.Marshal(options)
	if err != nil {
		p.err = err
		return nil
	}
	resolved := options.ProtoReflect().New()
	decoder := proto.UnmarshalOptions{AllowPartial: true, Resolver: p.schema.types, RecursionLimit: schema.MaxDepth}
	if err := decoder.Unmarshal(encoded, resolved.Interface()); err != nil {
		p.err = fmt.Errorf("an option in %q: %s", scope, errorText(err))
		return nil
	}

	var texts []string
	totalBytes := 0
	for _, field := range populatedFields(resolved) {
		name := string(field.Name())
		if field.IsExtension() {
			name = "(" + p.names.fullName(field.FullName(), scope) + ")"
		} else if name == "uninterpreted_option" {
			continue
		}
		for _, value := range valuesOf(resolved, field) {
			var text strings.Builder
			text.WriteString(name + " = ")
			p.value(&text, field, value)
			totalBytes += text.Len()
			p.checkSize(totalBytes)
			if p.err != nil {
				return nil
			}
			texts = append(texts, text.String())
		}
	}
	return texts
}

func populatedFields(message protoreflect.Message) []protoreflect.FieldDescriptor {
	var fields []protoreflect.FieldDescriptor
	message.Range(func(field protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
		fields = append(fields, field)
		return true
	})
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	return fields
}

// valuesOf returns the value of a singular field, or the elements of a repeated one.
func valuesOf(message protoreflect.Message, field protoreflect.FieldDescriptor) []protoreflect.Value {
	if field.IsList() {
		return elements(message.Get(field).List())
	}
	return []protoreflect.Value{message.Get(field)}
}

// value writes a value in Protobuf's text format. It avoids package prototext, which varies its white space on purpose.
func (p *printer) value(out *strings.Builder, field protoreflect.FieldDescriptor, value protoreflect.Value) {
	switch {
	case field.IsMap():
		p.mapValue(out, field, value.Map())
	case field.Message() != nil:
		p.messageValue(out, value.Message())
	default:
		out.WriteString(scalarText(field, value))
	}
	p.checkSize(out.Len())
}

func (p *printer) messageValue(out *strings.Builder, message protoreflect.Message) {
	out.WriteString("{")
	for _, field := range populatedFields(message) {
		for _, value := range valuesOf(message, field) {
			if p.err != nil {
				return
			}
			out.WriteString(" " + field.TextName() + ": ")
			p.value(out, field, value)
		}
	}
	out.WriteString(" }")
}

func (p *printer) mapValue(out *strings.Builder, field protoreflect.FieldDescriptor, entries protoreflect.Map) {
	var keys []protoreflect.MapKey
	entries.Range(func(key protoreflect.MapKey, _ protoreflect.Value) bool {
		keys = append(keys, key)
		return true
	})
	slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return cmp.Compare(a.String(), b.String()) })
	out.WriteString("[")
	for i, key := range keys {
		if p.err != nil {
			return
		}
		if i > 0 {
			out.WriteString(", ")
		}
		out.WriteString("{ key: " + scalarText(field.MapKey(), key.Value()) + " value: ")
		p.value(out, field.MapValue(), entries.Get(key))
		out.WriteString(" }")
	}
	out.WriteString("]")
}

func scalarText(field protoreflect.FieldDescriptor, value protoreflect.Value) string {
	switch field.Kind() {
	case protoreflect.StringKind:
		return quote(value.String())
	case protoreflect.BytesKind:
		return quote(string(value.Bytes()))
	case protoreflect.FloatKind:
		return floatText(value.Float(), 32)
	case protoreflect.DoubleKind:
		return floatText(value.Float(), 64)
	case protoreflect.EnumKind:
		if known := field.Enum().Values().ByNumber(value.Enum()); known != nil {
			return string(known.Name())
		}
	}
	return value.String()
}

func floatText(f float64, bits int) string {
	switch {
	case math.IsNaN(f):
		return "nan"
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	case f == 0 && math.Signbit(f):
		return "-0.0"
	}
	return strconv.FormatFloat(f, 'g', -1, bits)
}

// quote writes a string literal. Unlike strconv.Quote it does not depend on the Unicode version.
func quote(s string) string {
	valid := utf8.ValidString(s)
	out := []byte{'"'}
	for _, c := range []byte(s) {
		switch {
		case c == '"' || c == '\\':
			out = append(out, '\\', c)
		case c == '\n':
			out = append(out, `\n`...)
		case c < ' ' || c == 0x7f || c >= utf8.RuneSelf && !valid:
			out = fmt.Appendf(out, `\%03o`, c)
		default:
			out = append(out, c)
		}
	}
	return string(append(out, '"'))
}
