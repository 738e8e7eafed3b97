package format

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
)

// NewValue starts a value with its version, an int16 of 0. The caller appends the fields, and then the
// tagged fields.
func NewValue() []byte { return make([]byte, 2, 64) }

// EndStruct ends a struct that has no tagged fields.
func EndStruct(b []byte) []byte { return append(b, 0) }

// EndStructWithTag0 ends a struct whose only tagged field has tag 0.
func EndStructWithTag0(b, field []byte) []byte { return AppendTag(append(b, 1), 0, field) }

func AppendTag(b []byte, tag byte, field []byte) []byte {
	b = append(b, tag)
	b = kbin.AppendUvarint(b, uint32(len(field)))
	return append(b, field...)
}

// DecodeValue reads a value: its version, fields, and tagged fields.
func DecodeValue(b []byte, readFields func(*kbin.Reader), readTag func(uint32, *kbin.Reader)) error {
	r := &kbin.Reader{Src: b}
	if version := r.Int16(); r.Ok() && version != 0 {
		return fmt.Errorf("%w: value of version %d", ErrUnknownRecord, version)
	}
	readFields(r)
	EachTag(r, readTag)
	if r.Complete() != nil || len(r.Src) > 0 {
		return fmt.Errorf("%w: value of %d bytes", ErrMalformed, len(b))
	}
	return nil
}

// FailReader marks the input of r as malformed, by reading past its end.
func FailReader(r *kbin.Reader) { r.Span(len(r.Src) + 1) }

// EachTag calls readField, if it is not nil, for each tagged field. readField may leave part of a field
// unread, but reading past the field's end makes r fail.
func EachTag(r *kbin.Reader, readField func(uint32, *kbin.Reader)) {
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		tag := r.Uvarint()
		size := r.Uvarint()
		if uint64(size) > uint64(len(r.Src)) {
			FailReader(r)
			return
		}
		field := kbin.Reader{Src: r.Span(int(size))}
		if readField != nil {
			readField(tag, &field)
			if !field.Ok() {
				FailReader(r)
			}
		}
	}
}

func SkipTags(r *kbin.Reader) { EachTag(r, nil) }

func EncodeEpochValue(epoch int32) []byte { return EndStruct(kbin.AppendInt32(NewValue(), epoch)) }

func DecodeEpochValue(b []byte) (epoch int32, err error) {
	err = DecodeValue(b, func(r *kbin.Reader) { epoch = r.Int32() }, nil)
	return epoch, err
}

// ReplayField sets a field to a decoded value, or to its zero value for a tombstone.
func ReplayField[V any](field *V, value []byte, decode func([]byte) (V, error)) (err error) {
	var v V
	if value != nil {
		v, err = decode(value)
	}
	if err == nil {
		*field = v
	}
	return err
}

// ReplayEntry sets an entry of a map to a decoded value, or deletes it for a tombstone.
func ReplayEntry[V any](m map[string]V, key string, value []byte, decode func([]byte) (V, error)) error {
	if value == nil {
		delete(m, key)
		return nil
	}
	v, err := decode(value)
	if err == nil {
		m[key] = v
	}
	return err
}

func EqualOptional(a, b *string) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}

func appendArray[T any](b []byte, list []T, appendElement func([]byte, T) []byte) []byte {
	b = kbin.AppendCompactArrayLen(b, len(list))
	for _, element := range list {
		b = appendElement(b, element)
	}
	return b
}

func readArray[T any](r *kbin.Reader, readElement func(*kbin.Reader) T) (list []T) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		list = append(list, readElement(r))
	}
	return list
}

// AppendString appends a compact string of any length. kbin would omit one of more than 32767 bytes, which
// the stored groups of releases up to 0.10.0 may have.
func AppendString(b []byte, s string) []byte { return kbin.AppendCompactBytes(b, []byte(s)) }

func AppendNullableString(b []byte, s *string) []byte {
	if s == nil {
		return append(b, 0)
	}
	return AppendString(b, *s)
}

func AppendShorts(b []byte, list []int16) []byte { return appendArray(b, list, kbin.AppendInt16) }
func AppendInts(b []byte, list []int32) []byte   { return appendArray(b, list, kbin.AppendInt32) }
func AppendStrings(b []byte, list []string) []byte {
	return appendArray(b, list, AppendString)
}

func ReadShorts(r *kbin.Reader) []int16   { return readArray(r, (*kbin.Reader).Int16) }
func ReadStrings(r *kbin.Reader) []string { return readArray(r, (*kbin.Reader).CompactString) }

func ReadInts(r *kbin.Reader) []int32 {
	n := r.CompactArrayLen()
	if n < 0 { // a null array
		return nil
	}
	const int32Bytes = 4
	if int(n) > len(r.Src)/int32Bytes {
		FailReader(r)
		return nil
	}
	list := make([]int32, n)
	for i := range list {
		list[i] = r.Int32()
	}
	return list
}

// AppendStructs appends an array of structs without tagged fields.
func AppendStructs[T any](b []byte, list []T, appendFields func([]byte, T) []byte) []byte {
	b = kbin.AppendCompactArrayLen(b, len(list))
	for _, element := range list {
		b = EndStruct(appendFields(b, element))
	}
	return b
}

// ReadStructs is the inverse of AppendStructs.
func ReadStructs[T any](r *kbin.Reader, readFields func(*kbin.Reader) T) (list []T) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		list = append(list, readFields(r))
		SkipTags(r)
	}
	return list
}

// SortedUnique returns a sorted copy without duplicates. It also copies the strings, which
// share the buffer of the whole request.
func SortedUnique(list []string) []string {
	if len(list) == 0 {
		return nil
	}
	list = slices.Clone(list)
	slices.Sort(list)
	list = slices.Compact(list)
	for i, s := range list {
		list[i] = strings.Clone(s)
	}
	return list
}
