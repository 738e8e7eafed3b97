package jsontext

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

func TestPrint(t *testing.T) {
	// An object with these members is indexed by name.
	const many = `"b":1,"c":1,"d":1,"e":1,"f":1,"g":1,"h":1,"i":1,"j":1,"k":1,"l":1,"m":1,"n":1,"o":1,"p":1,"q":1,"r":1`
	for _, c := range []struct{ text, compact, sorted string }{
		{` { "b" : [ 1.50 , -2e+3 , { } ] , "a" : null } `, `{"b":[1.50,-2e+3,{}],"a":null}`, `{"a":null,"b":[1.50,-2e+3,{}]}`},
		{`[{"b":1,"a":true,"b":false}]`, `[{"b":false,"a":true}]`, `[{"a":true,"b":false}]`},
		{`{"a":1,` + many + `,"z":1,"z":2,"a":3}`, `{"a":3,` + many + `,"z":2}`, `{"a":3,` + many + `,"z":2}`},
		{`"\u00e9\/<\u001f\n\\\""`, `"é/<\u001F\n\\\""`, `"é/<\u001F\n\\\""`},
	} {
		v, err := Parse([]byte(c.text), 3)
		if err != nil {
			t.Fatalf("%s: %v", c.text, err)
		}
		if sorted := v.Sorted().String(); sorted != c.sorted || v.String() != c.compact {
			t.Errorf("%s prints as %s, and sorted as %s", c.text, v, sorted)
		}
	}
}

func TestRejections(t *testing.T) {
	for text, want := range map[string]string{
		``:               "malformed JSON",
		`{} {}`:          "malformed JSON at byte 4",
		"\"\xff\"":       "UTF-8",
		`["\\",[[[1]]]]`: "more than 3 levels",
	} {
		if _, err := Parse([]byte(text), 3); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
	if err := CheckDepth([]byte(`["\"[[[[", [], []]`), 2); err != nil {
		t.Errorf("brackets in a string were counted: %v", err)
	}
}

// FuzzParse checks that encoding/json finds the same value in a text and in its printed tree.
func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"a":[1e9,"\ud83d\ude00\t",null],"a":{"":false}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		v, err := Parse(text, 20)
		if err != nil {
			return
		}
		decode := func(text []byte) (value any) {
			d := json.NewDecoder(bytes.NewReader(text))
			d.UseNumber()
			if err := d.Decode(&value); err != nil {
				t.Fatalf("%q: %v", text, err)
			}
			return value
		}
		if !reflect.DeepEqual(decode(text), decode(v.Append(nil))) {
			t.Fatalf("%q prints as %q", text, v)
		}
	})
}
