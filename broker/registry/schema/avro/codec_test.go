package avro

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"

	twmb "github.com/twmb/avro"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// everyType has each kind of type.
var everyType = record("shop.Order",
	`{'name':'ok','type':'boolean'}`,
	`{'name':'count','type':'int'}`,
	`{'name':'at','type':{'type':'long','logicalType':'timestamp-millis'}}`,
	`{'name':'ratio','type':'float'}`,
	`{'name':'price','type':'double'}`,
	`{'name':'raw','type':'bytes'}`,
	`{'name':'hash','type':{'type':'fixed','name':'Hash','size':2}}`,
	`{'name':'state','type':{'type':'enum','name':'State','symbols':['NEW','PAID']}}`,
	`{'name':'tags','type':{'type':'map','values':{'type':'array','items':'string'}}}`,
	`{'name':'next','type':['null','Order','string'],'default':null}`,
)

const everyValue = `{"ok":true,"count":-2147483648,"at":1700000000000,"ratio":0.1,"price":1e+21,"raw":"\u0000ÿ","hash":"ab",` +
	`"state":"PAID","tags":{"a":["é\n",""]},"next":{"string":"x"}}`

func mustEncode(t testing.TB, s schema.Schema, json string) []byte {
	t.Helper()
	payload, err := s.Encode([]byte(q(json)), "")
	if err != nil {
		t.Fatalf("%s: %v", json, err)
	}
	return payload
}

func TestEveryType(t *testing.T) {
	s := mustParse(t, everyType)
	payload := mustEncode(t, s, everyValue)
	if json, err := s.Decode(payload, len(everyValue)); string(json) != everyValue {
		t.Errorf("got %s, %v", json, err)
	}
	if _, err := s.Decode(payload, len(everyValue)-1); err == nil || !strings.Contains(err.Error(), "longer than") {
		t.Errorf("with one byte too few: got %v", err)
	}
	for length := range len(payload) {
		wantError(t, s.Validate(payload[:length]), schema.ErrMismatch, "")
	}

	library := twmb.MustParse(everyType)
	var value any
	if err := library.DecodeJSON([]byte(everyValue), &value); err != nil {
		t.Fatal(err)
	}
	if want, err := library.Encode(value); !bytes.Equal(payload, want) {
		t.Errorf("got %x; twmb/avro encodes %x, %v", payload, want, err)
	}
}

func TestEncodeChargesItsAllowance(t *testing.T) {
	s := mustParse(t, `'int'`)
	var payload []byte
	err := memory.Run(t.Context(), func(a *memory.Allowance) (err error) {
		payload, err = s.Within(a).Encode([]byte(`3`), "")
		return err
	})
	if err != nil || !bytes.Equal(payload, longs(3)) {
		t.Errorf("got %x, %v", payload, err)
	}
	if _, err := s.Within(new(memory.Allowance)).Encode([]byte(`3`), ""); !errors.Is(err, memory.ErrLimit) {
		t.Errorf("with an empty allowance: got %v", err)
	}
}

func TestAcceptedJSON(t *testing.T) {
	const stringOrMap = `['string',{'type':'map','values':'int'}]`
	for _, c := range []struct{ schema, input, output string }{
		{`'null'`, `null`, `null`},
		{`{'type':'array','items':'long'}`, `[7.0,-0.0,1e3,1E3,9007199254740993.0]`, `[7,0,1000,1000,9007199254740993]`},
		{`['null','int']`, `7.0`, `{'int':7}`},
		{`['long','double']`, `7.0`, `{'double':7}`},
		{`['int','double']`, `7E0`, `{'double':7}`},
		{`'long'`, `9223372036854775807`, `9223372036854775807`},
		{`{'type':'array','items':'float'}`, `['NaN','-Infinity',1,-0.0]`, `['NaN','-Infinity',1,-0]`},
		{`['null','string']`, `'a'`, `{'string':'a'}`},
		{`['null','string']`, `{'null':null}`, `null`},
		{`['null','double']`, `'NaN'`, `{'double':'NaN'}`},
		{`['double','string']`, `'NaN'`, `{'string':'NaN'}`},
		{`['int','long']`, `3000000000`, `{'long':3000000000}`},
		{`['int','long']`, `{'int':5}`, `{'int':5}`},
		{stringOrMap, `{'string':'a'}`, `{'string':'a'}`},
		{stringOrMap, `{'string':1}`, `{'map':{'string':1}}`},
		{`[` + record("n.A", `{'name':'a','type':'int'}`) + `,` + record("n.B", `{'name':'b','type':'int'}`) + `]`, `{'b':1}`, `{'n.B':{'b':1}}`},
		{record("R", `{'name':'a','type':['null','int','long'],'default':1}`, `{'name':'b','type':'int'}`), `{'b':2}`, `{'a':{'int':1},'b':2}`},
	} {
		s := mustParse(t, c.schema)
		if json, err := s.Decode(mustEncode(t, s, c.input), 100); string(json) != q(c.output) {
			t.Errorf("%s as %s: got %s, %v", c.input, c.schema, json, err)
		}
	}
}

// doubling returns a record that holds 2^levels empty records, which are also its default.
func doubling(levels int) string {
	text := record("R0")
	for i := range levels {
		text = record(fmt.Sprint("R", i+1), `{'name':'a','default':{},'type':`+text+`}`, fmt.Sprintf(`{'name':'b','default':{},'type':'R%d'}`, i))
	}
	return text
}

func TestRejectedJSON(t *testing.T) {
	for _, c := range []struct{ schema, input, want string }{
		{`'int'`, `{`, "malformed JSON"},
		{`'int'`, `1.5`, "1.5 is not a valid int"},
		{`'long'`, `7.0000000000000000001`, "not a valid long"},
		{`'int'`, `2147483648.0`, "not a valid int"},
		{`'long'`, `1e999999999`, "not a valid long"},
		{`'long'`, `1e99999999999`, "not a valid long"},
		{`'string'`, `'\ud800'`, "half of a surrogate pair"},
		{`'float'`, `1e39`, "out of range"},
		{`'bytes'`, `'€'`, "not U+20AC"},
		{`['null','int']`, `'1'`, "matches no branch"},
		{`['int','long']`, `5`, "matches both int and long; wrap it as {'int': value}"},
		{`['long','double']`, `5`, "matches both"},
		{`['string',{'type':'fixed','name':'F','size':36}]`, `'` + exampleUUID + `'`, "matches both"},
		{record("R", `{'name':'a','type':'int'}`), `{'a':1,'b':2}`, "has no field 'b'"},
		{everyType, `{'ok':true}`, "Order.count: the field is missing"},
		{everyType, `{'okay':true}`, "has no field 'okay'"},
		{everyType, strings.Replace(everyValue, `""]`, `1]`, 1), "Order.tags['a'][1]: expected string, got a JSON number"},
		{everyType, strings.Replace(everyValue, `{"string":"x"}`, `{"ok":1}`, 1), "Order.next.ok: expected boolean"},
		{everyType, strings.Replace(everyValue, `"ab"`, `"a"`, 1), "has 2 bytes, not 1"},
		{everyType, strings.Replace(everyValue, `PAID`, `LOST`, 1), "'LOST' is not a symbol"},
		{record("R", `{'name':'r','type':'R','default':{}}`), `{}`, "defaults are nested"},
		{doubling(30), `{}`, "too much work"},
		{ambiguousUnions(), nestedValue, "too much work"},
	} {
		_, err := mustParse(t, c.schema).Encode([]byte(q(c.input)), "")
		wantError(t, err, schema.ErrMismatch, c.want)
	}
	_, err := mustParse(t, `'int'`).Encode([]byte("1"), "Order")
	wantError(t, err, schema.ErrMismatch, "only Protobuf")
}

func longs(values ...int64) []byte {
	var payload []byte
	for _, v := range values {
		payload = binary.AppendVarint(payload, v)
	}
	return payload
}

func TestBlocks(t *testing.T) {
	if json, err := mustParse(t, `{'type':'array','items':'int'}`).Decode(longs(1, 7, -2, 2, 8, 9, 0), 100); string(json) != "[7,8,9]" {
		t.Errorf("got %s, %v", json, err)
	}
}

func TestRejectedPayloads(t *testing.T) {
	const nulls = `{'type':'array','items':'null'}`
	for _, c := range []struct {
		schema  string
		payload []byte
		want    string
	}{
		{`'int'`, longs(1, 1), "1 bytes follow"},
		{`'int'`, longs(1 << 31), "out of range"},
		{`'long'`, bytes.Repeat([]byte{0xff}, 11), "more than 64 bits"},
		{`'boolean'`, []byte{2}, "not a boolean"},
		{`'string'`, []byte{2, 0xff}, "UTF-8"},
		{`['bytes']`, longs(0, -1), "length of -1"},
		{`['bytes']`, longs(0, math.MaxInt64), "0 remain"},
		{`{'type':'fixed','name':'F','size':2147483647}`, nil, "0 remain"},
		{`['null']`, longs(1), "index 1 is out of range"},
		{nulls, longs(math.MaxInt64), "too large"},
		{nulls, longs(math.MinInt64, 0), "too large"},
		{nulls, longs(-1, 5, 0), "declares 5 bytes"},
		{nulls, bytes.Repeat(longs(1000), 10_000), "too large"},
		{doubling(30), nil, "more than 1024 values"},
		{record("R", `{'name':'r','type':'R'}`), nil, "100 levels"},
		{record("R", `{'name':'r','type':['null','R']}`), bytes.Repeat(longs(1), 1e6), "100 levels"},
	} {
		s := mustParse(t, c.schema)
		wantError(t, s.Validate(c.payload), schema.ErrMismatch, c.want)
		_, err := s.Decode(c.payload, 8<<20)
		wantError(t, err, schema.ErrMismatch, c.want)
	}
}

// FuzzDecode checks that Encode inverts Decode, and that twmb/avro finds the same value in a payload.
func FuzzDecode(f *testing.F) {
	s, library := mustParse(f, everyType), twmb.MustParse(everyType)
	f.Add(mustEncode(f, s, everyValue))
	f.Add(mustEncode(f, s, strings.Replace(everyValue, `{"string":"x"}`, everyValue, 1)))
	f.Fuzz(func(t *testing.T, payload []byte) {
		json, err := s.Decode(payload, math.MaxInt32)
		if validateErr := s.Validate(payload); (err == nil) != (validateErr == nil) {
			t.Fatalf("Decode returns %v, and Validate %v", err, validateErr)
		}
		if err != nil {
			return
		}
		encoded, err := s.Encode(json, "")
		if err != nil {
			t.Fatalf("%s: %v", json, err)
		}
		var before, after any
		if _, err := library.Decode(encoded, &after); err != nil {
			t.Fatalf("%s: %v", json, err)
		}
		// The library rejects integers that are padded to more than five bytes.
		_, err = library.Decode(payload, &before)
		if err == nil && !bytes.Contains(json, []byte(`"NaN"`)) && !reflect.DeepEqual(before, after) {
			t.Fatalf("%v became %v through %s", before, after, json)
		}
	})
}

func FuzzEncode(f *testing.F) {
	f.Add(everyType, everyValue)
	f.Add(q(`['null',{'type':'map','values':['int','string']}]`), `{"map":1,"b":"c"}`)
	f.Fuzz(func(t *testing.T, text, json string) {
		s, err := Parse(schema.Source{Text: text, Lenient: true})
		if err != nil {
			return
		}
		payload, err := s.Encode([]byte(json), "")
		if errors.Is(err, schema.ErrMismatch) {
			return
		}
		decoded, err := s.Decode(payload, math.MaxInt32)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := s.Encode(decoded, ""); err != nil || !bytes.Equal(again, payload) {
			t.Fatalf("%s encodes as %x, but %s as %x, %v", json, payload, decoded, again, err)
		}
	})
}

func BenchmarkValidate(b *testing.B) {
	s := mustParse(b, everyType)
	payload := mustEncode(b, s, everyValue)
	b.ReportAllocs()
	for b.Loop() {
		if err := s.Validate(payload); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkEncode(b *testing.B) {
	s, json := mustParse(b, everyType), []byte(everyValue)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := s.Encode(json, ""); err != nil {
			b.Fatal(err)
		}
	}
}

func TestOnlyTopLevelBytesLackALength(t *testing.T) {
	for _, c := range []struct{ schema, json, payload string }{
		{`'bytes'`, `'abc'`, "abc"},
		{`'bytes'`, `''`, ""},
		{`'bytes'`, `'\u0002a'`, "\x02a"},
		{`{'type':'bytes','logicalType':'decimal','precision':4}`, `'ÿ'`, "\xff"},
		{`['bytes']`, `{'bytes':'a'}`, "\x00\x02a"},
		{`{'type':'array','items':'bytes'}`, `['a']`, "\x02\x02a\x00"},
		{`'string'`, `'a'`, "\x02a"},
	} {
		s := mustParse(t, c.schema)
		if got := mustEncode(t, s, c.json); string(got) != c.payload {
			t.Errorf("%s as %s: got %q, want %q", c.json, c.schema, got, c.payload)
		}
		if got, err := s.Decode([]byte(c.payload), 100); string(got) != q(c.json) {
			t.Errorf("%q as %s: got %s, %v", c.payload, c.schema, got, err)
		}
	}
}
