package protobuf

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// A schema may define several message types, so a payload starts with the message indexes, which select one: [1, 0] is
// the first type nested in the file's second.
//
// A map field implicitly declares a nested message, its entry. Some serializers count the entries and others skip them,
// under the same schema id. Pawl counts them when it writes, and reads both numberings.

type messageList []protoreflect.MessageDescriptor

func (l messageList) Len() int                                 { return len(l) }
func (l messageList) Get(i int) protoreflect.MessageDescriptor { return l[i] }

// findRenumbered fills s.renumbered from messages and all that is nested in them.
func (s *Schema) findRenumbered(messages messageList) {
	for _, message := range messages {
		declared := slices.DeleteFunc(elements(message.Messages()), protoreflect.MessageDescriptor.IsMapEntry)
		if last := len(declared) - 1; last >= 0 && declared[last].Index() != last {
			s.renumbered[message] = declared
		}
		s.findRenumbered(declared)
	}
}

// encodeIndexes returns the path to a message as zigzag varints: its length, and then the position
// at each level. A length of 0 stands for the first message of the file.
func encodeIndexes(message protoreflect.MessageDescriptor) []byte {
	var path []int
	for d := protoreflect.Descriptor(message); d.Parent() != nil; d = d.Parent() {
		path = append(path, d.Index())
	}
	if len(path) == 1 && path[0] == 0 {
		return []byte{0}
	}
	out := binary.AppendVarint(nil, int64(len(path)))
	for _, index := range slices.Backward(path) {
		out = binary.AppendVarint(out, int64(index))
	}
	return out
}

// decodeIndexes returns a payload's message type and encoded message. It counts the map entries, unless skipping them
// gives a type that fits the message better.
func (s *Schema) decodeIndexes(payload []byte) (protoreflect.MessageDescriptor, []byte, error) {
	counted, body, err := s.followIndexes(payload, false)
	skipped, skippedBody, skippedErr := s.followIndexes(payload, true)
	differ := skippedErr == nil && skipped != counted
	if differ && (err != nil || s.fitOf(skipped, body) > s.fitOf(counted, body)) {
		return skipped, skippedBody, nil
	}
	return counted, body, err
}

// fit is how well a type describes an encoded message. Greater is better.
type fit int

const (
	noFit fit = iota
	fitWithUnknownFields
	exactFit
)

func (s *Schema) fitOf(message protoreflect.MessageDescriptor, body []byte) fit {
	hasUnknown := false
	err := scanner{types: s.types, hasUnknown: &hasUnknown}.message(message, body, 1)
	switch {
	case err != nil || message.IsMapEntry():
		return noFit
	case hasUnknown:
		return fitWithUnknownFields
	}
	return exactFit
}

// followIndexes returns the message type that a payload names in one of the two numberings.
func (s *Schema) followIndexes(payload []byte, skipEntries bool) (message protoreflect.MessageDescriptor, body []byte, err error) {
	length, n := binary.Varint(payload)
	if n <= 0 || length < 0 {
		return nil, nil, errors.New("the payload does not start with message indexes")
	}
	body = payload[n:]
	var candidates list[protoreflect.MessageDescriptor] = s.file.Messages()
	if candidates.Len() == 0 {
		return nil, nil, errors.New("the schema has no message")
	}
	message = candidates.Get(0)
	for level := range length {
		index, n := binary.Varint(body)
		if n <= 0 {
			return nil, nil, errors.New("the message indexes are truncated")
		}
		if index < 0 || index >= int64(candidates.Len()) {
			return nil, nil, fmt.Errorf("the schema has no message with index %d at level %d", index, level+1)
		}
		body = body[n:]
		message = candidates.Get(int(index))
		candidates = message.Messages()
		if declared := s.renumbered[message]; skipEntries && declared != nil {
			candidates = declared
		}
	}
	return message, body, nil
}
