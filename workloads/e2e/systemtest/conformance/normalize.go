package conformance

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Normalizer writes responses in a form that is the same for equivalent brokers.
// Arrays become sorted sets, topic ids become names, and zero values are omitted.
type Normalizer struct {
	TopicIDs TopicIDs
	// Keep selects the fields to compare. errorCode is that of the innermost enclosing
	// structure that has an error. Nested structures are always visited.
	Keep func(field string, errorCode int16) bool
}

// Normalize returns the response as one line.
func (n Normalizer) Normalize(resp kmsg.Response) string {
	return n.formatValue(reflect.ValueOf(resp), 0)
}

func (n Normalizer) formatValue(v reflect.Value, errorCode int16) string {
	switch value := v.Interface().(type) {
	case [16]byte:
		for name, id := range n.TopicIDs {
			if id == value {
				return name
			}
		}
		return "id"
	case []byte:
		return fmt.Sprintf("%q", value)
	}
	switch v.Kind() {
	case reflect.Pointer:
		return n.formatValue(v.Elem(), errorCode)
	case reflect.Struct:
		return n.formatStruct(v, errorCode)
	case reflect.Slice:
		var elements []string
		for i := range v.Len() {
			elements = append(elements, n.formatValue(v.Index(i), errorCode))
		}
		slices.Sort(elements)
		return fmt.Sprint(slices.Compact(elements))
	}
	return fmt.Sprint(v.Interface())
}

// formatStruct formats a struct as its error, if any, and the non-zero fields that are nested or that Keep
// selects. errorCode is that of the enclosing structures.
func (n Normalizer) formatStruct(v reflect.Value, errorCode int16) string {
	var parts []string
	if code := v.FieldByName("ErrorCode"); code.IsValid() && !code.IsZero() {
		errorCode = int16(code.Int())
		parts = append(parts, kerr.TypedErrorForCode(errorCode).Message)
	}
	for field, value := range v.Fields() {
		isSlice := value.Kind() == reflect.Slice
		isIgnored := slices.Contains([]string{"Version", "ErrorCode", "UnknownTags"}, field.Name)
		isEmpty := value.IsZero() || (isSlice && value.Len() == 0)
		if isIgnored || isEmpty {
			continue
		}
		nested := value.Kind() == reflect.Struct || (isSlice && field.Type.Elem().Kind() == reflect.Struct)
		if !nested && !n.Keep(field.Name, errorCode) {
			continue
		}
		if text := n.formatValue(value, errorCode); text != "" && text != "{}" {
			parts = append(parts, field.Name+"="+text)
		}
	}
	return "{" + strings.Join(parts, " ") + "}"
}
