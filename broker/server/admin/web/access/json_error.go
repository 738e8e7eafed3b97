package access

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
)

// ExplainJSON restates a type error of package json without the names of Go types. It returns other errors as they are.
func ExplainJSON(err error) error {
	typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return err
	}
	var want string
	switch typeErr.Type.Kind() {
	case reflect.String:
		want = "a string"
	case reflect.Bool:
		want = "true or false"
	case reflect.Slice, reflect.Array:
		want = "an array"
	case reflect.Struct, reflect.Map:
		want = "an object"
	default:
		want = "a number of type " + typeErr.Type.Kind().String()
	}
	return fmt.Errorf("%.100s has a JSON %.50s; want %s", cmp.Or(typeErr.Field, "the body"), typeErr.Value, want)
}
