package avro

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// This file encodes a JSON value in Avro's binary format, by walking it together with the nodes (types) of the schema.
//
// The value of a union is either wrapped in the name of its branch, like {"int": 1}, or unwrapped, like 1. For an
// unwrapped value the encoder has to try the branches.

// The work of encoding is limited in proportion to the JSON, because defaults can expand without
// bound and unwrapped values of nested unions can take exponential time. A step is about one byte.
const (
	baseEncodeSteps    = 1 << 21
	encodeStepsPerByte = 32
	// branchSteps is the cost of trying a branch of a union that does not match.
	branchSteps = 32
)

// jsonKinds maps each kind, except a union, to the kind of its JSON values.
var jsonKinds = [...]jsontext.Kind{
	kindNull: jsontext.Null, kindBoolean: jsontext.Bool,
	kindInt: jsontext.Number, kindLong: jsontext.Number, kindFloat: jsontext.Number, kindDouble: jsontext.Number,
	kindBytes: jsontext.String, kindString: jsontext.String, kindEnum: jsontext.String, kindFixed: jsontext.String,
	kindArray: jsontext.Array, kindMap: jsontext.Object, kindRecord: jsontext.Object,
}

func (s *avroSchema) Encode(json []byte, message string) ([]byte, error) {
	if message != "" {
		return nil, fmt.Errorf("%w: message type %.100q was given, but only Protobuf schemas have message types", schema.ErrMismatch, message)
	}
	if s.memory != nil { // counting takes a pass over the text
		if err := s.memory.Charge(jsontext.Count(json).TreeBytes()); err != nil {
			return nil, err
		}
	}
	scratch := jsontext.NewScratch()
	defer scratch.Release()
	v, err := scratch.Parse(json, schema.MaxDepth)
	if err == nil {
		err = jsontext.CheckSurrogates(json)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", schema.ErrMismatch, err)
	}
	e := encoder{out: make([]byte, 0, min(len(json), 1<<10)), memory: s.memory, notation: s.notation, stepsLeft: baseEncodeSteps + encodeStepsPerByte*len(json)}
	m := e.value(s.root, v)
	if e.stepsLeft < 0 {
		m = mismatchf("the value's defaults or unwrapped unions take too much work; write more of it explicitly")
	}
	if m != nil {
		return nil, m.toError(s.root)
	}
	if s.root.kind == kindBytes { // such a payload has no length; see decoder.bytes
		_, lengthBytes := binary.Varint(e.out)
		e.out = e.out[lengthBytes:]
	}
	// Defaults and the wrappers of unions can take the payload beyond the limits of a decoder.
	if err := s.Validate(e.out); err != nil {
		return nil, err
	}
	return e.out, nil
}

// encoder converts JSON to Avro's binary encoding.
type encoder struct {
	out       []byte
	memory    *memory.Allowance
	notation  schema.Notation
	stepsLeft int
	// defaultDepth is the number of defaults that enclose the current value. In a default, a
	// union's value is never wrapped and takes the first branch that matches.
	defaultDepth int
}

func (e *encoder) long(i int) {
	e.out = binary.AppendVarint(e.out, int64(i))
}

func (e *encoder) string(text string) {
	e.stepsLeft -= len(text)
	e.long(len(text))
	e.out = append(e.out, text...)
}

// spend charges for writing that many bytes, and reports whether the limits on work and memory allow it.
func (e *encoder) spend(bytes int) bool {
	e.stepsLeft -= 1 + bytes
	if e.memory.Peak(outputCopies*(len(e.out)+bytes)) != nil {
		e.stepsLeft = -1
	}
	return e.stepsLeft >= 0
}

// value writes v as type n. Like the methods below, it returns nil on success, and otherwise why v does not match.
func (e *encoder) value(n *node, v *jsontext.Value) *mismatch {
	if !e.spend(len(v.Text)) {
		return &mismatch{} // Encode supplies the reason
	}
	switch {
	case n.kind == kindUnion:
		return e.union(n, v)
	case e.appliesLogicalType(n, v):
		if v.Kind != jsonKinds[n.kind] && !e.isNatural(n, v) {
			return mismatchf("expected a JSON %s for the logical type, got a JSON %s", n.logical.naturalKind(), v.Kind)
		}
		return n.logical.encode(e, n, v)
	case n.kind.floating() && isNonFinite(v): // NaN and the infinities are JSON strings
	case v.Kind != jsonKinds[n.kind]:
		return mismatchf("expected %s, got a JSON %s", n, v.Kind)
	}
	switch n.kind {
	case kindBoolean:
		if v.Text == "true" {
			e.out = append(e.out, 1)
		} else {
			e.out = append(e.out, 0)
		}
	case kindInt, kindLong:
		i, ok := parseWholeNumber(n.kind, v.Text)
		if !ok {
			return mismatchf("%.40s is not a valid %s", v.Text, n)
		}
		e.out = binary.AppendVarint(e.out, i)
	case kindFloat, kindDouble:
		return e.float(n.kind, v.Text)
	case kindString:
		e.string(v.Text)
	case kindBytes, kindFixed:
		return e.bytes(n, v.Text)
	case kindEnum:
		i, ok := n.index[v.Text]
		if !ok {
			return mismatchf("%.40q is not a symbol of %s", v.Text, n)
		}
		e.long(i)
	case kindArray, kindMap:
		return e.collection(n, v)
	case kindRecord:
		return e.record(n, v)
	}
	return nil
}

// appliesLogicalType reports whether v must be a value of a logical type. A default need not, as in Java, since schemas use
// one such as "" for "none". The exception is a decimal's "0.00", whose bytes are another amount.
func (e *encoder) appliesLogicalType(n *node, v *jsontext.Value) bool {
	if e.defaultDepth == 0 {
		return n.logical != nil
	}
	switch n.logical.(type) {
	case decimalType, invalidDecimal:
		return v.Kind == jsontext.String && e.mayBeText(v.Text)
	}
	return false
}

// isNatural reports whether v has the kind of the natural form of n. A default always has the underlying form.
func (e *encoder) isNatural(n *node, v *jsontext.Value) bool {
	return n.logical != nil && v.Kind == n.logical.naturalKind() && e.defaultDepth == 0
}

func (e *encoder) float(k kind, text string) *mismatch {
	f, err := strconv.ParseFloat(text, bitSize(k))
	if err != nil {
		return mismatchf("%.40s is out of range for a %s", text, k)
	}
	if k == kindFloat {
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(f)))
	} else {
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(f))
	}
	return nil
}

func (e *encoder) bytes(n *node, text string) *mismatch {
	b, m := latin1(n, text)
	if m != nil {
		return m
	}
	return e.content(n, b)
}

// latin1 returns the bytes that a JSON string stands for.
func latin1(n *node, text string) ([]byte, *mismatch) {
	b := make([]byte, 0, len(text))
	for _, r := range text {
		if r > math.MaxUint8 {
			return nil, mismatchf("%s is written with one character from U+0000 to U+00FF for each byte, not %U", n, r)
		}
		b = append(b, byte(r))
	}
	return b, nil
}

// content writes a bytes or a fixed.
func (e *encoder) content(n *node, b []byte) *mismatch {
	if n.kind == kindBytes {
		e.long(len(b))
	} else if len(b) != n.sizeBytes {
		return mismatchf("%s has %d bytes, not %d", n, n.sizeBytes, len(b))
	}
	e.out = append(e.out, b...)
	return nil
}

// collection writes an array or a map as one block.
func (e *encoder) collection(n *node, v *jsontext.Value) *mismatch {
	if count := len(v.Items) + len(v.Members); count > 0 {
		e.long(count)
	}
	for i, item := range v.Items {
		if m := e.value(n.element, item); m != nil {
			return m.inItem(i)
		}
	}
	for _, member := range v.Members {
		e.string(member.Name)
		if m := e.value(n.element, member.Value); m != nil {
			return m.inEntry(member.Name)
		}
	}
	e.long(0)
	return nil
}

func (e *encoder) record(n *node, v *jsontext.Value) *mismatch {
	e.stepsLeft -= len(n.fields) + len(v.Members)
	heldBytes := 1<<10 + 8*len(n.fields) // the stack and values, at each level of nesting
	defer e.memory.Refund(heldBytes)
	if e.memory.Charge(heldBytes) != nil {
		return &mismatch{}
	}
	values := append(make([]*jsontext.Value, 0, 16), make([]*jsontext.Value, len(n.fields))...) // on the stack, if few
	for at, member := range v.Members {
		if at < len(n.fields) && n.fields[at].name == member.Name { // the usual order
			values[at] = member.Value
		} else if i, ok := n.index[member.Name]; ok {
			values[i] = member.Value
		} else if e.defaultDepth == 0 { // in a default, which comes from the schema, unknown members are ignored
			return mismatchf("%s has no field %.40q", n, member.Name)
		}
	}
	for i, f := range n.fields {
		if m := e.field(f, values[i]); m != nil {
			return m.inField(f.name)
		}
	}
	return nil
}

// field writes v, or the field's default if v is nil.
func (e *encoder) field(f *field, v *jsontext.Value) *mismatch {
	switch {
	case v != nil:
		return e.value(f.typ, v)
	case f.defaultValue == nil:
		return mismatchf("the field is missing and has no default")
	case e.defaultDepth == schema.MaxDepth:
		return mismatchf("defaults are nested more than %d levels deep", schema.MaxDepth)
	}
	e.defaultDepth++
	m := e.value(f.typ, f.defaultValue)
	e.defaultDepth--
	if m != nil && e.defaultDepth == 0 {
		m.reason = "the field is missing, and its default is invalid: " + m.reason
	}
	return m
}

// union accepts Avro's {"branch": value}, and else a value that matches exactly one branch.
func (e *encoder) union(n *node, v *jsontext.Value) *mismatch {
	if len(v.Members) != 1 || e.defaultDepth > 0 {
		return e.unwrapped(n, v)
	}
	wrapper := v.Members[0]
	i, ok := n.branchIndex[qualify(wrapper.Name, "")]
	if !ok {
		return e.unwrapped(n, v)
	}
	m := e.branch(n, i, wrapper.Value)
	if m == nil {
		return nil
	}
	// The member can also be a record's field or a map's key that is named like a branch.
	if e.unwrapped(n, v) == nil {
		return nil
	}
	return m
}

// suitability ranks the branches of a union by the spelling of an unwrapped value. Only those of the highest rank are
// tried, so that 7.0 is a double rather than a long, and "2026-03-01" a string rather than a date.
type suitability int

const (
	unsuited    suitability = iota
	lastResort              // a date that is written with a time, which a timestamp takes first
	convertible             // a natural form, a number with a point for an integer, or a string such as "NaN" for a float
	native                  // as Avro's JSON encoding writes the branch
)

func (e *encoder) suitability(branch *node, v *jsontext.Value) suitability {
	isInteger := branch.kind == kindInt || branch.kind == kindLong
	isFixedUUID := branch.kind == kindFixed && branch.logical == uuidType{}
	switch {
	case v.Kind == jsontext.Number && isInteger && !isIntegerLiteral(v.Text),
		v.Kind == jsontext.String && isFixedUUID && len(v.Text) == uuidTextBytes:
		return convertible
	case v.Kind == jsonKinds[branch.kind]:
		return native
	case e.isNatural(branch, v) && branch.logical == dateType && len(v.Text) > len(time.DateOnly):
		return lastResort
	case e.isNatural(branch, v), branch.kind.floating() && isNonFinite(v):
		return convertible
	}
	return unsuited
}

// unwrapped writes v as the only branch of the union n that matches it, or in a default as the first such branch.
func (e *encoder) unwrapped(n *node, v *jsontext.Value) *mismatch {
	e.stepsLeft -= len(n.branches)
	start := len(e.out)
	var matched *node
	var failures []*mismatch
	best := unsuited
	for _, branch := range n.branches {
		best = max(best, e.suitability(branch, v))
	}
	for i, branch := range n.branches {
		if best == unsuited || e.suitability(branch, v) != best {
			continue
		}
		if m := e.branch(n, i, v); m != nil {
			failures = append(failures[:min(len(failures), 1)], m) // only a single one is reported
			continue
		}
		if e.defaultDepth > 0 {
			return nil
		}
		if matched != nil {
			e.out = e.out[:start]
			return mismatchf("the value matches both %s and %s; wrap it as {%q: value}", matched, branch, matched.name)
		}
		matched = branch
	}
	switch {
	case matched != nil:
		return nil
	case len(failures) == 1:
		return failures[0]
	}
	return mismatchf("the JSON %s matches no branch of the union", v.Kind)
}

// branch writes v as branch i of a union, or writes nothing.
func (e *encoder) branch(union *node, i int, v *jsontext.Value) *mismatch {
	start := len(e.out)
	e.long(i)
	m := e.value(union.branches[i], v)
	if m != nil {
		e.stepsLeft -= branchSteps + len(m.path)
		e.out = e.out[:start]
	}
	return m
}
