package protobuf

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// maxValues bounds a record that is converted to or from JSON. In dynamicpb a message takes
	// hundreds of bytes, even if its encoding takes two.
	maxValues = 250_000
	// maxSteps bounds the work of decoding that produces no output. A step is a visit to one declared field of a
	// message or a oneof, or the copying of four bytes.
	maxSteps = 16 << 20
	// estimateSlackBytes allows for what the estimate counts and JSON omits, such as a repeated
	// occurrence of a singular field.
	estimateSlackBytes = 1 << 20

	// The memory of a message in dynamicpb, and of one of its fields or elements.
	bytesPerMessage = 420
	bytesPerValue   = 80
)

var (
	errTooManyValues = fmt.Errorf("the record has more than %d values, the limit for conversion to or from JSON", maxValues)
	errTooManySteps  = errors.New("the record has too many large messages for conversion to JSON")
)

func errJSONTooLong(maxBytes int) error {
	return fmt.Errorf("the record's JSON is longer than %d bytes", maxBytes)
}

// decodeCost estimates what dynamicpb and protojson would spend on converting a message to JSON. Neither can be stopped
// once it runs, so Schema.Decode first walks the payload with a scanner, which calls the add methods. They fail as soon
// as a limit is exceeded. A scanner that only validates has a nil decodeCost, on which they do nothing.
type decodeCost struct {
	maxJSONBytes int
	values       int // messages and scalars
	steps        int
	// nameBytes counts the names of fields and enum values in the JSON. The rest of the JSON is
	// proportional to the payload.
	nameBytes int

	messages, fields int
	scalarBytes      int // at most, as JSON
	copiedBytes      int
}

// memoryBytes bounds the memory of the conversion. The JSON is copied as its buffer grows, and once more afterwards.
func (c *decodeCost) memoryBytes() int {
	return bytesPerMessage*c.messages + bytesPerValue*(c.values+c.fields) + 5*(c.nameBytes+c.scalarBytes) + c.copiedBytes
}

func (c *decodeCost) check() error {
	switch {
	case c.nameBytes-estimateSlackBytes > c.maxJSONBytes:
		return errJSONTooLong(c.maxJSONBytes)
	case c.values > maxValues:
		return errTooManyValues
	case c.steps > maxSteps:
		return errTooManySteps
	}
	return nil
}

// addMessage counts a message and the fields that JSON shows even when they are absent.
func (c *decodeCost) addMessage(message protoreflect.MessageDescriptor) error {
	if c == nil || message == nil {
		return nil
	}
	fields := message.Fields()
	c.values++
	c.messages++
	c.steps += fields.Len()
	for i := range fields.Len() {
		field := fields.Get(i)
		if !field.HasPresence() && !message.IsMapEntry() {
			c.nameBytes += len(field.JSONName()) + len(`"":0`)
		}
		// An absent enum is shown as the name of its default, which is its first value.
		if field.Enum() != nil && !field.IsList() && (!field.HasPresence() || message.IsMapEntry()) {
			c.nameBytes += len(field.Enum().Values().Get(0).Name())
		}
	}
	return c.check()
}

// addField counts an occurrence of a field, which is nil if it is unknown. It counts only the names that addMessage has
// not: those of extensions and of fields with presence. startsRun is false if the same field came just before, as for
// the later elements of a list, which share one name.
func (c *decodeCost) addField(field protoreflect.FieldDescriptor, startsRun bool) error {
	if c == nil || field == nil {
		return nil
	}
	if startsRun {
		c.fields++
	}
	if startsRun && (field.HasPresence() || field.IsExtension()) {
		c.nameBytes += len(field.JSONName())
	}
	if oneof := field.ContainingOneof(); oneof != nil {
		c.steps += oneof.Fields().Len()
	}
	return c.check()
}

func (c *decodeCost) addScalar(field protoreflect.FieldDescriptor, encoded []byte) error {
	if c == nil {
		return nil
	}
	c.values++
	c.scalarBytes += len(encoded) + len(`"false",`)
	if field.Kind() == protoreflect.StringKind {
		for _, b := range encoded {
			if b < ' ' || b == '"' || b == '\\' {
				c.scalarBytes += len(`\u0000`) - 1
			}
		}
	} else {
		c.scalarBytes += len(encoded)
	}
	if enum := field.Enum(); enum != nil {
		number, _ := protowire.ConsumeVarint(encoded)
		if value := enum.Values().ByNumber(protoreflect.EnumNumber(number)); value != nil {
			c.nameBytes += len(value.Name())
		}
	}
	return c.check()
}

// addCopy counts the contents of an Any, which are copied once for each Any around them.
func (c *decodeCost) addCopy(bytes int) error {
	if c == nil {
		return nil
	}
	c.steps += bytes / 4
	c.copiedBytes += bytes
	return c.check()
}
