package protobuf

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// maxReasons is the number of incompatibilities after which a comparison stops. There can be very many, because a
// message may be compared with messages of the same name in many packages.
const maxReasons = 1000

// CheckReads returns the reasons why a consumer with schema s, the reader, cannot read what a producer wrote with
// writer. It pairs messages by name and their fields by number. It includes the imported messages that fields of both
// schemas use.
func (s *Schema) CheckReads(writer schema.Schema) []schema.Incompatibility {
	w, ok := writer.(*Schema)
	if !ok {
		return []schema.Incompatibility{{Kind: "SCHEMA_TYPE_CHANGED", Reason: "the reader is a Protobuf schema and the writer is not"}}
	}
	c := &comparison{queued: map[messagePair]bool{}}
	if s.file.Package() != w.file.Package() {
		c.found = append(c.found, schema.Incompatibility{
			Kind:   "PACKAGE_CHANGED",
			Path:   "package",
			Reason: fmt.Sprintf("the reader's package is %q and the writer's is %q", s.file.Package(), w.file.Package()),
		})
	}
	c.declaredMessages(s.file.Messages(), w.file.Messages())
	for len(c.queue) > 0 && len(c.found) < maxReasons {
		pair := c.queue[0]
		c.queue = c.queue[1:]
		c.fields(pair.reader, pair.writer)
		c.oneofs(pair.reader, pair.writer)
	}
	return c.found
}

type messagePair struct {
	reader, writer protoreflect.MessageDescriptor
}

type comparison struct {
	// queue has the pairs whose fields are still to be compared. Each pair is queued once.
	queue  []messagePair
	queued map[messagePair]bool
	found  []schema.Incompatibility
}

func (c *comparison) report(kind string, at protoreflect.Descriptor, format string, args ...any) {
	c.found = append(c.found, schema.Incompatibility{Kind: kind, Path: localName(at), Reason: fmt.Sprintf(format, args...)})
}

// localName returns the name of a declaration for a report. It includes the package only if the declaration is
// imported, rather than in the schema's own file (rootName).
func localName(d protoreflect.Descriptor) string {
	if d.ParentFile().Path() != rootName {
		return string(d.FullName())
	}
	return nameInPackage(d)
}

func nameInPackage(d protoreflect.Descriptor) string {
	return strings.TrimPrefix(string(d.FullName()), string(d.ParentFile().Package())+".")
}

func (c *comparison) enqueue(reader, writer protoreflect.MessageDescriptor) {
	pair := messagePair{reader, writer}
	if !c.queued[pair] {
		c.queued[pair] = true
		c.queue = append(c.queue, pair)
	}
}

// declaredMessages queues each of the writer's messages, including nested ones, with the reader's message of the same
// name. It skips the generated entry messages of maps, which compareTypes covers.
func (c *comparison) declaredMessages(readers, writers protoreflect.MessageDescriptors) {
	for _, writer := range elements(writers) {
		if writer.IsMapEntry() {
			continue
		}
		reader := readers.ByName(writer.Name())
		if reader == nil {
			c.report("MESSAGE_REMOVED", writer, "the writer has message %s and the reader does not", localName(writer))
			continue
		}
		c.enqueue(reader, writer)
		c.declaredMessages(reader.Messages(), writer.Messages())
	}
}

func isRequired(field protoreflect.FieldDescriptor) bool {
	return field != nil && field.Cardinality() == protoreflect.Required
}

func (c *comparison) fields(reader, writer protoreflect.MessageDescriptor) {
	for _, w := range elements(writer.Fields()) {
		if isRequired(w) && !isRequired(reader.Fields().ByNumber(w.Number())) {
			c.report("REQUIRED_FIELD_REMOVED", w, "the writer requires field %d and the reader does not", w.Number())
		}
	}
	for _, r := range elements(reader.Fields()) {
		w := writer.Fields().ByNumber(r.Number())
		if isRequired(r) && !isRequired(w) {
			c.report("REQUIRED_FIELD_ADDED", r, "the reader requires field %d and the writer does not", r.Number())
		}
		if w == nil {
			continue
		}
		kind := c.compareTypes(r, w)
		if kind == "" && r.IsList() != w.IsList() && isNumeric(r) {
			// Repeated numbers can be packed, which a singular field cannot read.
			kind = "FIELD_NUMERIC_LABEL_CHANGED"
		}
		if kind != "" {
			c.report(kind, r, "field %d is %s in the reader and %s in the writer", r.Number(), describeType(r), describeType(w))
		}
	}
}

// compareTypes returns the kind of incompatibility between the types of two fields, or "". It queues
// their messages if they have the same name, in whatever package.
func (c *comparison) compareTypes(reader, writer protoreflect.FieldDescriptor) string {
	switch {
	case reader.IsMap() && writer.IsMap():
		if kind := c.compareTypes(reader.MapKey(), writer.MapKey()); kind != "" {
			return kind
		}
		return c.compareTypes(reader.MapValue(), writer.MapValue())
	case reader.Message() == nil && writer.Message() == nil:
		if family(reader.Kind()) != family(writer.Kind()) {
			return "FIELD_SCALAR_KIND_CHANGED"
		}
		return ""
	case reader.IsMap() != writer.IsMap() || reader.Kind() != writer.Kind():
		return "FIELD_KIND_CHANGED"
	case nameInPackage(reader.Message()) != nameInPackage(writer.Message()):
		return "FIELD_NAMED_TYPE_CHANGED"
	}
	c.enqueue(reader.Message(), writer.Message())
	return ""
}

// family returns the same kind for all scalar kinds that can read each other's encoding.
func family(kind protoreflect.Kind) protoreflect.Kind {
	switch kind {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind, protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	}
	return kind
}

func isNumeric(field protoreflect.FieldDescriptor) bool {
	return field.Message() == nil && family(field.Kind()) != protoreflect.BytesKind
}

func describeType(field protoreflect.FieldDescriptor) string {
	if field.IsMap() {
		return fmt.Sprintf("map<%s, %s>", describeType(field.MapKey()), describeType(field.MapValue()))
	}
	text := field.Kind().String()
	switch {
	case field.Message() != nil:
		text += " " + localName(field.Message())
	case field.Enum() != nil:
		text += " " + localName(field.Enum())
	}
	if field.IsList() {
		return "repeated " + text
	}
	return text
}

// oneofs checks the oneofs of the reader's message. A reader keeps only one field of a oneof, so it loses data if the
// writer can set two. The synthetic oneof that wraps a proto3 optional field does not count, here or in realOneof.
func (c *comparison) oneofs(reader, writer protoreflect.MessageDescriptor) {
	for _, r := range elements(reader.Oneofs()) {
		if r.IsSynthetic() {
			continue
		}
		w := writer.Oneofs().ByName(r.Name())
		if w == nil || w.IsSynthetic() {
			c.newOneof(r, writer)
		} else {
			c.existingOneof(r, w, writer)
		}
	}
}

func (c *comparison) existingOneof(reader, writer protoreflect.OneofDescriptor, writerMessage protoreflect.MessageDescriptor) {
	for _, w := range elements(writer.Fields()) {
		if reader.Fields().ByNumber(w.Number()) == nil {
			c.report("ONEOF_FIELD_REMOVED", w, "field %d is in the writer's oneof %s and not in the reader's", w.Number(), writer.Name())
		}
	}
	for _, r := range elements(reader.Fields()) {
		if writer.Fields().ByNumber(r.Number()) == nil && writerMessage.Fields().ByNumber(r.Number()) != nil {
			c.report("FIELD_MOVED_TO_EXISTING_ONEOF", r,
				"field %d is in the reader's oneof %s, but the writer can set it together with that oneof", r.Number(), reader.Name())
		}
	}
}

// newOneof checks a oneof whose name the writer's message lacks. The fields that the writer also has must be mutually
// exclusive there, as they are if the oneof was only renamed.
func (c *comparison) newOneof(reader protoreflect.OneofDescriptor, writer protoreflect.MessageDescriptor) {
	var first protoreflect.FieldDescriptor
	for _, r := range elements(reader.Fields()) {
		w := writer.Fields().ByNumber(r.Number())
		switch {
		case w == nil:
		case first == nil:
			first = w
		case realOneof(w) == nil || realOneof(w) != realOneof(first):
			c.report("MULTIPLE_FIELDS_MOVED_TO_ONEOF", r,
				"fields %d and %d are in the reader's oneof %s, but the writer can set both", first.Number(), w.Number(), reader.Name())
		}
	}
}
