package jsontext

import (
	"bytes"
	"encoding/json"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func FuzzAgreesWithEncodingJSON(f *testing.F) {
	for _, text := range []string{
		` {"a" : [1, -0.5e+3, true, false, null, {}, []], "b":1, "b":"\"\\\/\b\f\n\r\t \u00e9\ud83d\ude00\ud800\u0041"} `,
		`{"a":1,"b":1,"c":1,"d":1,"e":1,"f":1,"g":1,"h":1,"i":1,"j":1,"k":1,"l":1,"m":1,"n":1,"o":1,"p":1,"q":1,"r":1,"a":2,"r":2}`,
		``, `01`, `-`, `1.`, `1e`, `.5`, `[1,]`, `[1 2]`, `{"a"}`, `{"a":1,}`, `{1:1}`, `"\u12"`, `"\u+123"`, `"\x"`, "\"\n\"", `"\`, `nul`, `1 1`, "[\x00]", `[[[[[]]]]]`,
		`19`, `1E-2`, `true`, "\t[1\r,2\n]", `"\na"`, `"\ud83dxude00"`,
		`nulL`, `{"a",1}`, `{a":1}`, `{"a`, `"\u123`, `"\x1234"`, "\"\x1f\"",
		"[" + strings.Repeat(`{"a":[1,2]},`, 70) + "0]",
	} {
		f.Add([]byte(text))
	}
	unmarshal := func(text []byte) (value any) {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		decoder.Decode(&value)
		return value
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		const maxDepth = 4
		text = slices.Clip(text) // so that slicing beyond its end panics
		got, err := Unmarshal(text, maxDepth)
		if valid := json.Valid(text) && utf8.Valid(text) && CheckDepth(text, maxDepth) == nil; valid != (err == nil) {
			t.Fatalf("%q: got %v, want valid: %v", text, err, valid)
		}
		if err != nil {
			return
		}
		want := unmarshal(text)
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%q: Unmarshal returns %#v, want %#v", text, got, want)
		}
		if tree, _ := Parse(text, maxDepth); !reflect.DeepEqual(unmarshal(tree.Append(nil)), want) {
			t.Errorf("%q: Parse returns %s", text, tree)
		}
		scratch := NewScratch()
		defer scratch.Release()
		if tree, _ := scratch.Parse(text, maxDepth); !reflect.DeepEqual(unmarshal(tree.Append(nil)), want) {
			t.Errorf("%q: a Scratch returns %s", text, tree)
		}
		var compact bytes.Buffer
		json.Compact(&compact, text)
		if got := AppendCompact(nil, text); !bytes.Equal(got, compact.Bytes()) {
			t.Errorf("%q: AppendCompact returns %q", text, got)
		}
	})
}

func TestCheckSurrogates(t *testing.T) {
	for text, valid := range map[string]bool{
		`"\ud83d\ude00\ufffd"`: true, `"\\ud800"`: true, `"\ud83d"`: false, `"\ude00\ud83d"`: false, `"\\\udcff"`: false,
		`"\u0041\ud800"`: false,
	} {
		if err := CheckSurrogates([]byte(text)); (err == nil) != valid {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

func TestParseDecimal(t *testing.T) {
	for literal, want := range map[string]Decimal{
		"019":           {Digits: "19"},
		"-12.50":        {Negative: true, Digits: "1250", Exponent: -2},
		"-0.0":          {Exponent: -1},
		"1.5E+3":        {Digits: "15", Exponent: 2},
		"1e-2147483648": {Digits: "1", Exponent: -2147483648},
	} {
		if got, ok := ParseDecimal(literal); !ok || got != want {
			t.Errorf("%s: got %#v, %v; want %#v", literal, got, ok, want)
		}
	}
	for _, literal := range []string{"", "-", "+1", ".5", "1.", "1.x", "1/2", "1:2", "e1", "1e", "1e2147483648"} {
		if got, ok := ParseDecimal(literal); ok {
			t.Errorf("%q is accepted as %s", literal, got)
		}
	}
}

func TestIntegerLimitsItsDigits(t *testing.T) {
	d := Decimal{Negative: true, Digits: "12", Exponent: 1}
	if got, ok := d.Integer(3); !ok || got != "-120" {
		t.Errorf("with 3 digits: got %q, %v", got, ok)
	}
	if got, ok := d.Integer(2); ok {
		t.Errorf("with 2 digits: got %q", got)
	}
}

func FuzzDecimal(f *testing.F) {
	for _, pair := range [][2]string{{"12.50", "1.25e1"}, {"-0.0", "0e5"}, {"0.01", "0"}, {"-2", "-10"}, {"9007199254740993", "9007199254740992.5"}, {"1e-50", "007"}} {
		f.Add(pair[0], pair[1])
	}
	f.Fuzz(func(t *testing.T, x, y string) {
		a, okA := ParseDecimal(x)
		b, okB := ParseDecimal(y)
		if !okA || !okB {
			return
		}
		if again, _ := ParseDecimal(a.String()); again != a {
			t.Errorf("%s is printed as %s", x, a)
		}
		if max(a.Exponent, b.Exponent, -a.Exponent, -b.Exponent) > 1000 {
			return
		}
		ratA, _ := new(big.Rat).SetString(x)
		ratB, _ := new(big.Rat).SetString(y)
		if got, want := a.Compare(b), ratA.Cmp(ratB); got != want {
			t.Errorf("%s and %s: got %d, want %d", x, y, got, want)
		}
		if got, ok := a.Integer(len(x) + 1000); ok != ratA.IsInt() || ok && got != ratA.Num().String() {
			t.Errorf("%s as an integer: got %q, %v", x, got, ok)
		}
	})
}
