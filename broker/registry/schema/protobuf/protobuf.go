// Package protobuf implements schema.Schema for Protocol Buffers. docs/reference/schemas.md states
// its rules and limits.
package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// rootName is the file name of the schema itself. Text has no name, so a descriptor's is replaced.
const rootName = "default"

// Schema is a Protobuf file that is linked with its imports.
type Schema struct {
	file       protoreflect.FileDescriptor
	descriptor *descriptorpb.FileDescriptorProto
	// types resolves the extensions and messages of the file and its imports, and nothing else.
	types      *dynamicpb.Types
	text       string
	normalized string
	serialized string
	memory     *memory.Allowance
	// renumbered maps each message in which a nested message follows a map to its nested messages without the map entries.
	renumbered map[protoreflect.Descriptor]messageList
}

// Parse parses the text of a .proto file, or a FileDescriptorProto in base64. It returns a *Schema.
func Parse(source schema.Source) (schema.Schema, error) {
	s, err := parse(source)
	if err != nil {
		return nil, fmt.Errorf("%w: %s", schema.ErrInvalid, errorText(err))
	}
	return s, nil
}

func parse(source schema.Source) (_ *Schema, err error) {
	defer recoverAsError(&err)
	if err := checkSourceSize(source); err != nil {
		return nil, err
	}
	s, err := build(source)
	if err != nil || s.text == source.Text {
		return s, err
	}

	// The registry stores the formatted text, so compile that too. This gives a .proto file and a base64 descriptor the
	// same checks and the same result, and ensures that the registry never stores a text that it cannot parse.
	source.Text = s.text
	if err := checkSourceSize(source); err != nil {
		return nil, fmt.Errorf("once formatted: %w", err)
	}
	stored, err := build(source)
	if err != nil {
		return nil, fmt.Errorf("once formatted: %w", err)
	}
	if !samePositions(s.file.Messages(), stored.file.Messages()) {
		return nil, errors.New("the order of the descriptor's messages cannot be written as a .proto file")
	}
	return stored, nil
}

// build links a source with its imports, and prints it in three forms: as text, as normalized text and serialized. If a
// Lenient source (one that is already stored or is being imported) fails to load, build tries again with a loader that
// drops custom and invalid options.
func build(source schema.Source) (*Schema, error) {
	l := newLoader(source, false)
	// A charge covers two builds, so that a text costs the same before and after it is formatted.
	defer func() { source.Memory.Refund(l.chargedBytes) }()
	root, err := l.load(rootName, source.Text)
	if err != nil && source.Lenient {
		source.Memory.Refund(l.chargedBytes)
		l = newLoader(source, true)
		root, err = l.load(rootName, source.Text)
	}
	if err != nil {
		return nil, err
	}
	s := &Schema{file: root.file, descriptor: root.descriptor, types: dynamicpb.NewTypes(l.files)}
	s.renumbered = map[protoreflect.Descriptor]messageList{}
	s.findRenumbered(elements(s.file.Messages()))
	names := newSymbolTable(l.files)
	s.text, err = format(&printer{schema: s, names: names, explicitEntries: source.ExplicitMapEntries})
	if err != nil {
		return nil, err
	}
	s.normalized, err = format(&printer{schema: s, names: names, normalize: true})
	if err != nil {
		return nil, err
	}
	encoded, err := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(s.descriptor)
	if err != nil {
		return nil, err
	}
	s.serialized = base64.StdEncoding.EncodeToString(encoded)
	return s, l.charge(schema.ParseFactor * (len(s.text) + len(s.normalized) + 2*len(s.serialized)))
}

// samePositions reports whether a and b have the same messages in the same order, at every level of nesting. The order
// matters because a record names its message type by position, with its message indexes.
func samePositions(a, b protoreflect.MessageDescriptors) bool {
	if a.Len() != b.Len() {
		return false
	}
	for i := range a.Len() {
		x, y := a.Get(i), b.Get(i)
		if x.IsMapEntry() && y.IsMapEntry() {
			continue
		}
		if x.Name() != y.Name() || !samePositions(x.Messages(), y.Messages()) {
			return false
		}
	}
	return true
}

// Within implements schema.Schema.
func (s *Schema) Within(a *memory.Allowance) schema.Schema {
	limited := *s
	limited.memory = a
	return &limited
}

// In returns s, since the format has one notation.
func (s *Schema) In(schema.Notation) schema.Schema { return s }

// Text returns the schema as a .proto file without comments.
func (s *Schema) Text() string { return s.text }

// NormalizedText is like Text, but sorts the declarations whose order has no meaning.
func (s *Schema) NormalizedText() string { return s.normalized }

// Serialized returns the schema as a FileDescriptorProto in base64, for format=serialized.
func (s *Schema) Serialized() string { return s.serialized }

// FieldNames returns the names of the fields of the top-level messages.
func (s *Schema) FieldNames() (names []string) {
	for _, message := range elements(s.file.Messages()) {
		for _, field := range elements(message.Fields()) {
			names = append(names, string(field.Name()))
		}
	}
	return names
}

// recoverAsError is deferred around the libraries, which can panic on malformed descriptors.
func recoverAsError(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("the Protobuf library failed: %v", r)
	}
}

// errorText shortens an error, which can quote any amount of input. It also removes the prefix that
// google.golang.org/protobuf varies between builds.
func errorText(err error) string {
	const maxBytes = 1024
	text := strings.NewReplacer("proto:\u00a0", "", "proto: (", "(").Replace(err.Error())
	text = strings.TrimPrefix(text, "proto: ")
	if len(text) > maxBytes {
		text = text[:maxBytes] + "..."
	}
	return strings.ToValidUTF8(text, "?")
}

// list is any of protoreflect's lists.
type list[T any] interface {
	Len() int
	Get(int) T
}

func elements[T any](l list[T]) []T {
	all := make([]T, l.Len())
	for i := range all {
		all[i] = l.Get(i)
	}
	return all
}

// realOneof returns the oneof that declares a field, or nil. It ignores the synthetic oneof of a
// proto3 optional field.
func realOneof(field protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	oneof := field.ContainingOneof()
	if oneof == nil || oneof.IsSynthetic() {
		return nil
	}
	return oneof
}
