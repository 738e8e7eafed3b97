package meter

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
)

// countErrors counts every error code in a response, as Kafka does: the top-level one and those of nested
// entries such as partitions. It finds them by reflection, except in the frequent Produce and Fetch
// responses.
func (a *apiMeter) countErrors(body wire.Body) {
	switch body := body.(type) {
	case nil:
	case *kmsg.ProduceResponse:
		for i := range body.Topics {
			for j := range body.Topics[i].Partitions {
				a.countError(body.Topics[i].Partitions[j].ErrorCode)
			}
		}
	case *wire.FetchResponse:
		a.countError(body.ErrorCode)
		for i := range body.Topics {
			for j := range body.Topics[i].Partitions {
				a.countError(body.Topics[i].Partitions[j].ErrorCode)
			}
		}
	case *wire.ShareFetchResponse:
		a.countErrors(&body.ShareFetchResponse)
	default:
		if v := reflect.Indirect(reflect.ValueOf(body)); v.Kind() == reflect.Struct {
			// a.layout caches where the error codes are in this API's response type.
			if a.layout == nil || a.layout.structType != v.Type() {
				a.layout = layoutOf(v.Type())
			}
			a.layout.visit(v, a.countError)
		}
	}
}

func (a *apiMeter) countError(code int16) {
	if code == wire.CodeNone {
		return
	}
	i, ok := slices.BinarySearchFunc(a.Errors, code, func(e telemetry.ErrorCount, code int16) int { return cmp.Compare(e.Code, code) })
	if !ok {
		a.Errors = slices.Insert(a.Errors, i, telemetry.ErrorCount{Code: code})
	}
	a.Errors[i].Count++
}

// errorLayout locates the error codes in a struct type.
type errorLayout struct {
	structType reflect.Type
	codeField  int // index of the field ErrorCode, or -1
	lists      []errorList
}

// errorList is a slice field whose elements contain error codes.
type errorList struct {
	field   int
	element *errorLayout
}

// layoutOf finds the ErrorCode fields of the struct type t and, recursively, of its slices of structs.
func layoutOf(t reflect.Type) *errorLayout {
	l := &errorLayout{structType: t, codeField: -1}
	for i := range t.NumField() {
		f := t.Field(i)
		switch {
		case f.Name == "ErrorCode" && f.Type.Kind() == reflect.Int16:
			l.codeField = i
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			if element := layoutOf(f.Type.Elem()); element.codeField >= 0 || len(element.lists) > 0 {
				l.lists = append(l.lists, errorList{i, element})
			}
		}
	}
	return l
}

// visit calls f with every error code in v, which must be of type l.structType.
func (l *errorLayout) visit(v reflect.Value, f func(code int16)) {
	if l.codeField >= 0 {
		f(int16(v.Field(l.codeField).Int()))
	}
	for _, list := range l.lists {
		elements := v.Field(list.field)
		for i := range elements.Len() {
			list.element.visit(elements.Index(i), f)
		}
	}
}
