package avro

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// A payload may hold baseValues values, and valuesPerByte more for each of its bytes. Nulls and
// records take no bytes, so without a limit a few bytes could stand for any number of them.
const (
	baseValues    = 1024
	valuesPerByte = 16
)

// outputCopies is the charge for each byte of output, whose buffer is copied when it grows.
const outputCopies = 3

func (s *avroSchema) Validate(payload []byte) error {
	d := decoder{rest: payload}
	return d.decode(s.root)
}

func (s *avroSchema) Decode(payload []byte, maxBytes int) ([]byte, error) {
	d := decoder{rest: payload, printing: true, maxBytes: maxBytes, memory: s.memory, notation: s.notation}
	err := d.decode(s.root)
	if d.tooLong {
		return nil, fmt.Errorf("the value is longer than %d bytes as JSON", maxBytes)
	}
	if err != nil {
		return nil, err
	}
	return d.out, nil
}

// decoder reads Avro's binary encoding, and prints JSON if printing is set. It follows the schema, in
// which each node is a type. Its methods return nil, or a mismatch that says why and where the payload does not fit
// that type.
type decoder struct {
	rest       []byte
	valuesLeft int // how many more values the payload may hold

	printing bool
	notation schema.Notation
	out      []byte
	maxBytes int
	memory   *memory.Allowance
	tooLong  bool
}

func (d *decoder) decode(root *node) error {
	d.valuesLeft = baseValues + valuesPerByte*len(d.rest)
	m := d.value(root, 0)
	if m == nil && len(d.rest) > 0 {
		m = mismatchf("%d bytes follow the value", len(d.rest))
	}
	if m != nil {
		return m.toError(root)
	}
	return nil
}

// value reads a value that is inside depth JSON arrays and objects.
func (d *decoder) value(n *node, depth int) *mismatch {
	d.valuesLeft--
	if d.valuesLeft < 0 {
		return mismatchf("the payload has more than %d values plus %d for each byte", baseValues, valuesPerByte)
	}
	var m *mismatch
	switch n.kind {
	case kindNull:
		d.write("null")
	case kindBoolean:
		m = d.boolean()
	case kindInt, kindLong:
		m = d.integer(n)
	case kindFloat, kindDouble:
		m = d.float(n.kind)
	case kindString:
		_, m = d.string()
	case kindBytes, kindFixed:
		m = d.bytes(n, depth)
	case kindEnum:
		m = d.enum(n)
	case kindUnion:
		m = d.union(n, depth)
	case kindRecord:
		m = d.record(n, depth+1)
	case kindArray, kindMap:
		m = d.collection(n, depth+1)
	}
	if m != nil {
		return m
	}
	return d.reserve(0) // fails if this value has taken the output beyond its limit
}

// reserve fails if the output has no room for that many more bytes, which may be copied on their way.
func (d *decoder) reserve(bytes int) *mismatch {
	if d.printing && (len(d.out)+bytes > d.maxBytes || d.memory.Peak(outputCopies*(len(d.out)+2*bytes)) != nil) {
		d.tooLong = true
		return &mismatch{} // only ends the decoding; Decode reports tooLong instead
	}
	return nil
}

func (d *decoder) write(text string) {
	if d.printing {
		d.out = append(d.out, text...)
	}
}

func (d *decoder) quote(text string) {
	if d.printing {
		d.out = jsontext.AppendString(d.out, text)
	}
}

// open starts a JSON array or object at the given depth.
func (d *decoder) open(bracket string, depth int) *mismatch {
	if depth > schema.MaxDepth {
		return mismatchf("the value is nested more than %d levels deep", schema.MaxDepth)
	}
	d.write(bracket)
	return nil
}

func (d *decoder) take(length int64) ([]byte, *mismatch) {
	if length < 0 || length > int64(len(d.rest)) {
		return nil, mismatchf("the value has a length of %d bytes, and %d remain", length, len(d.rest))
	}
	taken := d.rest[:length]
	d.rest = d.rest[length:]
	return taken, nil
}

func (d *decoder) long() (int64, *mismatch) {
	i, length := binary.Varint(d.rest)
	if length == 0 {
		return 0, mismatchf("the payload ends before the value does")
	}
	if length < 0 {
		return 0, mismatchf("an integer has more than 64 bits")
	}
	d.rest = d.rest[length:]
	return i, nil
}

// index reads the position of an enum's symbol or a union's branch.
func (d *decoder) index(n *node, count int) (int, *mismatch) {
	i, m := d.long()
	if m == nil && (i < 0 || i >= int64(count)) {
		m = mismatchf("index %d is out of range for the %s, which has %d choices", i, n, count)
	}
	return int(i), m
}

func (d *decoder) boolean() *mismatch {
	b, m := d.take(1)
	if m != nil {
		return m
	}
	if b[0] > 1 {
		return mismatchf("%d is not a boolean", b[0])
	}
	d.write(strconv.FormatBool(b[0] == 1))
	return nil
}

func (d *decoder) integer(n *node) *mismatch {
	i, m := d.long()
	if m != nil {
		return m
	}
	if n.kind == kindInt && i != int64(int32(i)) {
		return mismatchf("%d is out of range for an int", i)
	}
	if temporal, ok := n.logical.(*temporalType); ok && d.notation == schema.Readable {
		if natural := temporal.format(i); natural != "" {
			d.write(natural)
			return nil
		}
	}
	if d.printing {
		d.out = strconv.AppendInt(d.out, i, 10)
	}
	return nil
}

func (d *decoder) float(k kind) *mismatch {
	b, m := d.take(int64(bitSize(k) / 8))
	if m != nil || !d.printing {
		return m
	}
	if k == kindFloat {
		d.out = appendFloat(d.out, k, float64(math.Float32frombits(binary.LittleEndian.Uint32(b))))
	} else {
		d.out = appendFloat(d.out, k, math.Float64frombits(binary.LittleEndian.Uint64(b)))
	}
	return nil
}

// reserveString fails if the output has no room for the content of a string, a bytes or a fixed.
func (d *decoder) reserveString(b []byte) *mismatch {
	if !d.printing {
		return nil
	}
	size := len(b)
	for _, c := range b {
		if c < ' ' && (c < '\b' || c > '\r' || c == '\v') {
			size += len(`\u0000`) - 1
		}
	}
	return d.reserve(size)
}

func (d *decoder) string() ([]byte, *mismatch) {
	length, m := d.long()
	if m != nil {
		return nil, m
	}
	b, m := d.take(length)
	if m != nil {
		return nil, m
	}
	if m := d.reserveString(b); m != nil {
		return nil, m
	}
	if !utf8.Valid(b) {
		return nil, mismatchf("a string is not valid UTF-8")
	}
	if d.printing {
		d.quote(string(b))
	}
	return b, nil
}

// bytes reads a value of type bytes or fixed. Its JSON form is a string with one code point, 0 to 255, per byte.
func (d *decoder) bytes(n *node, depth int) *mismatch {
	var length int64
	var m *mismatch
	switch {
	case n.kind == kindFixed:
		length = int64(n.sizeBytes)
	case depth == 0: // Confluent's serializers omit the length if the whole schema is "bytes"
		length = int64(len(d.rest))
	default:
		length, m = d.long()
	}
	if m != nil {
		return m
	}
	b, m := d.take(length)
	if m != nil || !d.printing {
		return m
	}
	if logical, ok := n.logical.(bytesType); ok {
		if natural := logical.format(b, d.notation); natural != "" {
			d.write(natural)
			return nil
		}
	}
	if m := d.reserveString(b); m != nil {
		return m
	}
	text := make([]byte, 0, len(b))
	for _, c := range b {
		text = utf8.AppendRune(text, rune(c))
	}
	d.quote(string(text))
	return nil
}

func (d *decoder) enum(n *node) *mismatch {
	i, m := d.index(n, len(n.symbols))
	if m == nil {
		d.quote(n.symbols[i])
	}
	return m
}

func (d *decoder) union(n *node, depth int) *mismatch {
	i, m := d.index(n, len(n.branches))
	if m != nil {
		return m
	}
	branch := n.branches[i]
	if branch.kind == kindNull {
		d.write("null")
		return nil
	}
	if m := d.open("{", depth+1); m != nil {
		return m
	}
	if d.printing {
		d.quote(branch.name.String())
	}
	d.write(":")
	m = d.value(branch, depth+1)
	d.write("}")
	return m
}

func (d *decoder) record(n *node, depth int) *mismatch {
	if m := d.open("{", depth); m != nil {
		return m
	}
	for i, f := range n.fields {
		if i > 0 {
			d.write(",")
		}
		d.quote(f.name)
		d.write(":")
		if m := d.value(f.typ, depth); m != nil {
			return m.inField(f.name)
		}
	}
	d.write("}")
	return nil
}

// collection reads the blocks of an array or a map.
func (d *decoder) collection(n *node, depth int) *mismatch {
	open, end := "[", "]"
	if n.kind == kindMap {
		open, end = "{", "}"
	}
	if m := d.open(open, depth); m != nil {
		return m
	}
	for index := 0; ; {
		count, m := d.block(n, index, depth)
		if m != nil {
			return m
		}
		if count == 0 {
			d.write(end)
			return nil
		}
		index += count
	}
}

// block reads the elements from firstIndex on, and returns their number.
func (d *decoder) block(n *node, firstIndex, depth int) (int, *mismatch) {
	count, m := d.long()
	if m != nil {
		return 0, m
	}
	// A negative count is followed by the block's size.
	sized := count < 0
	var sizeBytes int64
	if sized {
		count = -count
		sizeBytes, m = d.long()
		if m != nil {
			return 0, m
		}
	}
	if count < 0 || count > int64(d.valuesLeft) {
		return 0, mismatchf("a block of %d elements is too large for the payload", uint64(count))
	}
	before := len(d.rest)
	for i := range int(count) {
		if m := d.element(n, firstIndex+i, depth); m != nil {
			return 0, m
		}
	}
	if read := int64(before - len(d.rest)); sized && read != sizeBytes {
		return 0, mismatchf("a block declares %d bytes and has %d", sizeBytes, read)
	}
	return int(count), nil
}

func (d *decoder) element(n *node, index, depth int) *mismatch {
	if index > 0 {
		d.write(",")
	}
	if n.kind == kindArray {
		if m := d.value(n.element, depth); m != nil {
			return m.inItem(index)
		}
		return nil
	}
	key, m := d.string()
	if m != nil {
		return m
	}
	d.write(":")
	if m := d.value(n.element, depth); m != nil {
		return m.inEntry(string(key[:min(len(key), 200)])) // more than the message shows
	}
	return nil
}
