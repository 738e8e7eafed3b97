package protobuf

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
)

// This file converts between JSON and payloads in Confluent's format: the message indexes, and the encoded message.

// Encode converts a value in Protobuf's JSON form to a payload. message names its type, with or without the package,
// or is empty for the schema's first type.
func (s *Schema) Encode(value []byte, message string) (_ []byte, err error) {
	defer recoverAsError(&err)
	descriptor, err := s.messageByName(message)
	if err != nil {
		return nil, err
	}
	counts := jsontext.Count(value)
	if counts.Values-1 > maxValues {
		return nil, errTooManyValues
	}
	if err := s.memory.Charge(s.encodeBytes(value, counts)); err != nil {
		return nil, err
	}
	decoded := dynamicpb.NewMessage(descriptor)
	decoder := protojson.UnmarshalOptions{AllowPartial: true, Resolver: s.types, RecursionLimit: schema.MaxDepth}
	if err := decoder.Unmarshal(value, decoded); err != nil {
		return nil, mismatch(err)
	}
	indexes := encodeIndexes(descriptor)
	payload, err := proto.MarshalOptions{AllowPartial: true, Deterministic: true}.MarshalAppend(indexes, decoded)
	if err != nil {
		return nil, mismatch(err)
	}
	// The scanner names a missing required field, and counts depth as Decode does.
	if err := (scanner{types: s.types}).message(descriptor, payload[len(indexes):], 1); err != nil {
		return nil, mismatch(err)
	}
	return payload, nil
}

// encodeBytes bounds the memory of encoding a JSON value.
func (s *Schema) encodeBytes(value []byte, c jsontext.Counts) int {
	has := func(name protoreflect.FullName) bool {
		_, err := s.types.FindMessageByName(name)
		return err == nil
	}
	// These well-known types are messages that JSON writes without an object, or a list that it writes as one string.
	messages, values := c.Objects, c.Values
	switch {
	case has("google.protobuf.Value"):
		messages += c.Values + c.Objects + bytes.Count(value, []byte("["))
	case has("google.protobuf.Int32Value"), has("google.protobuf.Duration"), has("google.protobuf.Timestamp"), has("google.protobuf.FieldMask"):
		messages = c.Values
	}
	if has("google.protobuf.FieldMask") {
		values += bytes.Count(value, []byte(",")) + bytes.Count(value, []byte(`\u002`))
	}
	return 6*c.Bytes + bytesPerMessage*messages + bytesPerValue*(values+c.Members)
}

// Decode converts a payload to Protobuf's JSON form. It includes default values and omits unknown fields.
func (s *Schema) Decode(payload []byte, maxBytes int) (_ []byte, err error) {
	defer recoverAsError(&err)
	descriptor, body, err := s.decodeIndexes(payload)
	if err != nil {
		return nil, mismatch(err)
	}
	// The conversion cannot be stopped once it runs. So first scan the message, starting at nesting depth 1, and reject
	// it if converting it would cost too much.
	cost := &decodeCost{maxJSONBytes: maxBytes}
	if err := (scanner{types: s.types, cost: cost}).message(descriptor, body, 1); err != nil {
		if exceeded := cost.check(); exceeded != nil {
			return nil, exceeded
		}
		return nil, mismatch(err)
	}
	if err := s.memory.Charge(cost.memoryBytes()); err != nil {
		return nil, err
	}
	message := dynamicpb.NewMessage(descriptor)
	if err := (proto.UnmarshalOptions{AllowPartial: true, DiscardUnknown: true, Resolver: s.types}).Unmarshal(body, message); err != nil {
		return nil, mismatch(err)
	}
	spaced, err := protojson.MarshalOptions{AllowPartial: true, EmitDefaultValues: true, Resolver: s.types}.Marshal(message)
	if err != nil {
		return nil, mismatch(err)
	}
	// protojson adds spaces that vary between builds.
	var compact bytes.Buffer
	if err := json.Compact(&compact, spaced); err != nil {
		return nil, err
	}
	if compact.Len() > maxBytes {
		return nil, errJSONTooLong(maxBytes)
	}
	return compact.Bytes(), nil
}

// Validate checks the message indexes and the message, without building the message in memory.
func (s *Schema) Validate(payload []byte) error {
	descriptor, body, err := s.decodeIndexes(payload)
	if err != nil {
		return mismatch(err)
	}
	if err := (scanner{types: s.types}).message(descriptor, body, 1); err != nil {
		return mismatch(err)
	}
	return nil
}

func mismatch(err error) error {
	return fmt.Errorf("%w: %s", schema.ErrMismatch, errorText(err))
}

func (s *Schema) messageByName(name string) (protoreflect.MessageDescriptor, error) {
	if s.file.Messages().Len() == 0 {
		return nil, mismatch(errors.New("the schema has no message"))
	}
	if name == "" {
		return s.file.Messages().Get(0), nil
	}
	for _, fullName := range []string{strings.TrimPrefix(name, "."), string(s.file.Package()) + "." + name} {
		found, err := s.types.FindMessageByName(protoreflect.FullName(fullName))
		if err == nil && found.Descriptor().ParentFile() == s.file {
			return found.Descriptor(), nil
		}
	}
	return nil, mismatch(fmt.Errorf("the schema has no message %q; its first is %s", name, s.file.Messages().Get(0).FullName()))
}
