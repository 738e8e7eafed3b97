package explore

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"unsafe" //pawl:allow unsafe reads unexported fields; no result depends on an address

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/assert"
)

// This file copies and compares production state by reflection, so that it covers fields that are added later. A kind
// of field that it cannot handle, such as a function, causes a panic. Pointers must not form cycles or share a target.

// isPacing reports whether a field only decides when a report is repeated, or whether a follower keeps up. States that
// differ only in such fields count as equal, which halves their number.
func isPacing(owner reflect.Type, field string) bool {
	switch owner.String() + "." + field {
	case "replica.followerState.unprovenHW", "replica.followerState.sendCount", "replica.followerState.resendAt",
		"replica.followerProgress.reportAt", "replica.followerProgress.syncedAtReport",
		"replica.followerProgress.goal", "replica.followerProgress.goalAt":
		return true
	}
	return false
}

// A layout lists the parts of a type, with its structs and arrays flattened.
type layout []part

// A part is an integer, bool, string, pointer, slice or map.
type part struct {
	typ          reflect.Type
	kind         reflect.Kind
	offset, size uintptr
	key, elem    layout
	isPacing     bool
}

func layoutOf(t reflect.Type) layout { return layout(nil).with(t, 0, false) }

func (l layout) with(t reflect.Type, offset uintptr, pacing bool) layout {
	p := part{typ: t, kind: t.Kind(), offset: offset, size: t.Size(), isPacing: pacing}
	switch p.kind {
	case reflect.Struct:
		for f := range t.Fields() {
			l = l.with(f.Type, offset+f.Offset, isPacing(t, f.Name))
		}
		return l
	case reflect.Array:
		for i := range uintptr(t.Len()) {
			l = l.with(t.Elem(), offset+i*t.Elem().Size(), pacing)
		}
		return l
	case reflect.Map:
		p.key, p.elem = layoutOf(t.Key()), layoutOf(t.Elem())
	case reflect.Pointer, reflect.Slice:
		p.elem = layoutOf(t.Elem())
	case reflect.Func, reflect.Interface, reflect.Chan, reflect.UnsafePointer, reflect.Complex128:
		panic(fmt.Sprintf("explore: cannot copy and compare state of type %v", t))
	}
	return append(l, p)
}

// encode appends a description of the value at base. Two values have the same only if they are deeply equal.
func (l layout) encode(b []byte, base unsafe.Pointer) []byte {
	for i := range l {
		p := &l[i]
		switch at := unsafe.Add(base, p.offset); {
		case p.isPacing:
		case p.kind == reflect.String:
			s := *(*string)(at)
			b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
		case p.kind == reflect.Pointer && *(*unsafe.Pointer)(at) == nil:
			b = append(b, 0)
		case p.kind == reflect.Pointer:
			b = p.elem.encode(append(b, 1), *(*unsafe.Pointer)(at))
		case p.kind == reflect.Slice:
			b = binary.AppendUvarint(b, uint64(len(*(*[]struct{})(at))))
			p.eachElement(at, func(elem unsafe.Pointer) { b = p.elem.encode(b, elem) })
		case p.kind == reflect.Map:
			var entries []string
			p.eachEntry(at, func(key, elem reflect.Value) {
				entries = append(entries, string(p.elem.encode(p.key.encode(nil, key.UnsafePointer()), elem.UnsafePointer())))
			})
			slices.Sort(entries)
			b = binary.AppendUvarint(b, uint64(len(entries)))
			for _, e := range entries {
				b = append(b, e...)
			}
		case p.size == 8:
			b = binary.AppendVarint(b, *(*int64)(at))
		default:
			b = append(b, unsafe.Slice((*byte)(at), p.size)...)
		}
	}
	return b
}

// eachElement calls f with the address of each element of the slice at the given address.
func (p *part) eachElement(at unsafe.Pointer, f func(unsafe.Pointer)) {
	for i := range uintptr(len(*(*[]struct{})(at))) {
		f(unsafe.Add(*(*unsafe.Pointer)(at), i*p.typ.Elem().Size()))
	}
}

// eachEntry calls f with pointers to copies of each key and element of the map at the given address.
func (p *part) eachEntry(at unsafe.Pointer, f func(key, elem reflect.Value)) {
	for it := reflect.NewAt(p.typ, at).Elem().MapRange(); it.Next(); { //pawl:unordered the callers sort, or fill a map
		key, elem := reflect.New(p.typ.Key()), reflect.New(p.typ.Elem())
		key.Elem().SetIterKey(it)
		elem.Elem().SetIterValue(it)
		f(key, elem)
	}
}

// unshare replaces all that the value at base refers to by copies. It applies mapTime, unless that is nil, to each instant.
func (l layout) unshare(base unsafe.Pointer, mapTime func(clock.Instant) clock.Instant) {
	for i := range l {
		p := &l[i]
		switch at := unsafe.Add(base, p.offset); {
		case mapTime != nil && p.typ == reflect.TypeFor[clock.Instant]():
			*(*clock.Instant)(at) = mapTime(*(*clock.Instant)(at))
		case p.kind != reflect.Pointer && p.kind != reflect.Slice && p.kind != reflect.Map, *(*unsafe.Pointer)(at) == nil:
		case p.kind == reflect.Pointer:
			c := reflect.New(p.typ.Elem())
			c.Elem().Set(reflect.NewAt(p.typ.Elem(), *(*unsafe.Pointer)(at)).Elem())
			*(*unsafe.Pointer)(at) = c.UnsafePointer()
			p.elem.unshare(c.UnsafePointer(), mapTime)
		case p.kind == reflect.Slice:
			v := reflect.NewAt(p.typ, at).Elem()
			c := reflect.MakeSlice(p.typ, v.Len(), v.Len())
			reflect.Copy(c, v)
			v.Set(c)
			p.eachElement(at, func(elem unsafe.Pointer) { p.elem.unshare(elem, mapTime) })
		default:
			c := reflect.MakeMap(p.typ)
			p.eachEntry(at, func(key, elem reflect.Value) {
				p.elem.unshare(elem.UnsafePointer(), mapTime)
				c.SetMapIndex(key.Elem(), elem.Elem())
			})
			reflect.NewAt(p.typ, at).Elem().Set(c)
		}
	}
}

// clone returns a deep copy of *v, whose layout is l, with the mapTime of unshare.
func clone[T any](l layout, v *T, mapTime func(clock.Instant) clock.Instant) *T {
	c := *v
	l.unshare(unsafe.Pointer(&c), mapTime)
	return &c
}

// An interner gives equal values the same number, from 0. Interned values must not change.
type interner[T any] struct {
	values []*T
	ids    map[string]uint32
	layout layout
	key    []byte
}

func (in *interner[T]) intern(v *T) uint32 {
	if in.ids == nil {
		in.ids, in.layout = map[string]uint32{}, layoutOf(reflect.TypeFor[T]())
	}
	in.key = in.layout.encode(in.key[:0], unsafe.Pointer(v))
	id, ok := in.ids[string(in.key)]
	if !ok {
		id = uint32(len(in.values))
		in.ids[string(in.key)] = id
		in.values = append(in.values, v)
	}
	return id
}

// clone returns a deep copy of a value, which the caller may change.
func (in *interner[T]) clone(id uint32) *T { return clone(in.layout, in.values[id], nil) }

// guard runs production code, and returns a panic in it as a violation.
func guard(f func()) (v *Violation) {
	defer func() {
		//pawl:allow recover the search reports the panic as a violation
		switch r := recover().(type) {
		case nil:
		case *assert.Failure:
			v = &Violation{"assertion", r.What}
		default:
			v = &Violation{"no panic", fmt.Sprint(r)}
		}
	}()
	f()
	return nil
}
