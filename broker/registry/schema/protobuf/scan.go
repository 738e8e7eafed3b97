package protobuf

import (
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

var errTooDeep = fmt.Errorf("messages are nested more than %d levels deep", schema.MaxDepth)

// scanner validates an encoded message against its descriptor in one pass, without decoding it. proto.Unmarshal does
// not suit that job: it allocates for each value, and accepts a field with the wrong wire type as an unknown field.
type scanner struct {
	types *dynamicpb.Types
	// cost adds up the work of converting the message to JSON, and its methods fail once that exceeds a limit. If the
	// message is only validated, cost is nil and they do nothing.
	cost *decodeCost
	// hasUnknown, if not nil, is set at a field that its message does not declare.
	hasUnknown *bool
}

// message checks a message that fills data.
func (s scanner) message(descriptor protoreflect.MessageDescriptor, data []byte, depth int) error {
	_, err := s.fields(descriptor, data, depth, 0)
	return err
}

// fields checks fields until data ends or, if group is not 0, until that group does. It returns the
// rest of data. The descriptor is nil for an unknown group.
func (s scanner) fields(descriptor protoreflect.MessageDescriptor, data []byte, depth int, group protowire.Number) ([]byte, error) {
	if depth > schema.MaxDepth {
		return nil, errTooDeep
	}
	if err := s.cost.addMessage(descriptor); err != nil {
		return nil, err
	}
	var state messageState
	for len(data) > 0 || group != 0 {
		number, wireType, n := protowire.ConsumeTag(data)
		if n < 0 || !number.IsValid() {
			return nil, fmt.Errorf("%s has a truncated or invalid tag", describeMessage(descriptor))
		}
		data = data[n:]
		if wireType == protowire.EndGroupType && number == group {
			break
		}
		field := s.findField(descriptor, number)
		if field == nil && s.hasUnknown != nil {
			*s.hasUnknown = true
		}
		if field != nil && !acceptsWireType(field, wireType) {
			return nil, fmt.Errorf("field %s is %s, but has wire type %d", localName(field), describeType(field), wireType)
		}
		if err := s.cost.addField(field, number != state.previous); err != nil {
			return nil, err
		}
		state.previous = number
		if wireType == protowire.StartGroupType {
			rest, err := s.group(field, number, data, depth)
			if err != nil {
				return nil, err
			}
			state.record(field, nil)
			data = rest
			continue
		}
		value, n := consumeValue(wireType, data)
		if n < 0 {
			return nil, fmt.Errorf("field %d of %s is truncated or malformed", number, describeMessage(descriptor))
		}
		if err := s.value(field, wireType, value, depth); err != nil {
			return nil, err
		}
		state.record(field, value)
		data = data[n:]
	}
	return data, s.finish(descriptor, &state, depth)
}

func (s scanner) group(field protoreflect.FieldDescriptor, number protowire.Number, data []byte, depth int) ([]byte, error) {
	if field == nil {
		return s.fields(nil, data, depth+1, number)
	}
	return s.fields(field.Message(), data, depth+1, number)
}

func describeMessage(descriptor protoreflect.MessageDescriptor) string {
	if descriptor == nil {
		return "an unknown group"
	}
	return "message " + localName(descriptor)
}

// findField returns nil for an unknown field.
func (s scanner) findField(descriptor protoreflect.MessageDescriptor, number protowire.Number) protoreflect.FieldDescriptor {
	if descriptor == nil {
		return nil
	}
	field := descriptor.Fields().ByNumber(number)
	if field != nil || !descriptor.ExtensionRanges().Has(number) {
		return field
	}
	extension, err := s.types.FindExtensionByNumber(descriptor.FullName(), number)
	if err != nil {
		return nil
	}
	return extension.TypeDescriptor()
}

func wireTypeOf(kind protoreflect.Kind) protowire.Type {
	switch family(kind) { // one kind stands for all that can read each other's encoding
	case protoreflect.Int64Kind, protoreflect.Sint64Kind:
		return protowire.VarintType
	case protoreflect.Fixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.BytesType
}

func acceptsWireType(field protoreflect.FieldDescriptor, wireType protowire.Type) bool {
	packed := wireType == protowire.BytesType && field.IsList() && isNumeric(field)
	return packed || wireType == wireTypeOf(field.Kind())
}

// consumeValue returns a value that is not a group, without its length prefix. n is negative for an error.
func consumeValue(wireType protowire.Type, data []byte) (value []byte, n int) {
	if wireType == protowire.BytesType {
		return protowire.ConsumeBytes(data)
	}
	n = protowire.ConsumeFieldValue(0, wireType, data)
	return data[:max(n, 0)], n
}

func (s scanner) value(field protoreflect.FieldDescriptor, wireType protowire.Type, value []byte, depth int) error {
	switch {
	case field == nil:
		return nil
	case field.Message() != nil:
		return s.message(field.Message(), value, depth+1)
	case field.Kind() == protoreflect.StringKind && !utf8.Valid(value):
		return fmt.Errorf("field %s is not valid UTF-8", localName(field))
	case wireType == wireTypeOf(field.Kind()):
		return s.cost.addScalar(field, value)
	}
	// Only a packed list of numbers has another wire type than its field.
	elementType := wireTypeOf(field.Kind())
	for len(value) > 0 {
		element, n := consumeValue(elementType, value)
		if n < 0 {
			return fmt.Errorf("packed field %s is truncated or malformed", localName(field))
		}
		if err := s.cost.addScalar(field, element); err != nil {
			return err
		}
		value = value[n:]
	}
	return nil
}

// messageState is what the scanner remembers about the fields of one message.
type messageState struct {
	previous protowire.Number          // the number of the last field
	required map[protowire.Number]bool // the required fields that have occurred
	// first and second are the last values of fields 1 and 2: in an Any, the type URL and the message.
	first, second []byte
}

func (m *messageState) record(field protoreflect.FieldDescriptor, value []byte) {
	if field == nil {
		return
	}
	if isRequired(field) {
		if m.required == nil {
			m.required = map[protowire.Number]bool{}
		}
		m.required[field.Number()] = true
	}
	switch field.Number() {
	case 1:
		m.first = value
	case 2:
		m.second = value
	}
}

// finish checks required fields, and the contents of an Any whose type the schema knows.
func (s scanner) finish(descriptor protoreflect.MessageDescriptor, state *messageState, depth int) error {
	if descriptor == nil {
		return nil
	}
	required := descriptor.RequiredNumbers()
	for i := range required.Len() {
		if !state.required[required.Get(i)] {
			return fmt.Errorf("required field %s is missing", localName(descriptor.Fields().ByNumber(required.Get(i))))
		}
	}
	if descriptor.FullName() != "google.protobuf.Any" {
		return nil
	}
	contents, err := s.types.FindMessageByURL(string(state.first))
	if err != nil {
		return nil
	}
	if err := s.cost.addCopy(len(state.second)); err != nil {
		return err
	}
	return s.message(contents.Descriptor(), state.second, depth+1)
}
