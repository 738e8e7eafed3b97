package avro

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"strings"
	"testing"

	twmb "github.com/twmb/avro"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

const (
	amount       = `{'type':'bytes','logicalType':'decimal','precision':6,'scale':2}`
	wideAmount   = `{'type':'bytes','logicalType':'decimal','precision':38,'scale':2}`
	fixedAmount  = `{'type':'fixed','name':'F','size':4,'logicalType':'decimal','precision':9,'scale':2}`
	bigDecimal   = `{'type':'bytes','logicalType':'big-decimal'}`
	stringUUID   = `{'type':'string','logicalType':'uuid'}`
	fixedUUID    = `{'type':'fixed','name':'U','size':16,'logicalType':'uuid'}`
	duration     = `{'type':'fixed','name':'D','size':12,'logicalType':'duration'}`
	date         = `{'type':'int','logicalType':'date'}`
	timeMillis   = `{'type':'int','logicalType':'time-millis'}`
	exampleUUID  = "00010203-0405-0607-0809-0a0b0c0d0e0f"
	exampleBytes = "\x00\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\x0f"
)

var notations = []schema.Notation{schema.Standard, schema.Numeric, schema.Readable}

func long(logicalType string) string { return `{'type':'long','logicalType':'` + logicalType + `'}` }

func decimal(precision int) string {
	return fmt.Sprintf(`{'type':'bytes','logicalType':'decimal','precision':%d}`, precision)
}

func TestLogicalTypes(t *testing.T) {
	count := func(i int64) string { return string(binary.AppendVarint(nil, i)) }
	for _, c := range []struct{ schema, input, payload, readable string }{
		{amount, `12.50`, "\x04\xe2", `12.50`},
		{amount, `12.5`, "\x04\xe2", `12.50`},
		{amount, `1.25000e1`, "\x04\xe2", `12.50`},
		{amount, `'\u0004â'`, "\x04\xe2", `12.50`},
		{amount, `1`, "\x64", `1.00`},
		{amount, `123.45`, "09", `123.45`},
		{amount, `'\u001f'`, "\x1f", `0.31`},
		{amount, `'\u007f'`, "\x7f", `1.27`},
		{amount, `1.28`, "\x00\x80", `1.28`},
		{amount, `-1.28`, "\x80", `-1.28`},
		{amount, `-0.0`, "\x00", `0.00`},
		{amount, `9999.99`, "\x0f\x42\x3f", `9999.99`},
		{fixedAmount, `-0.01`, "\xff\xff\xff\xff", `-0.01`},
		{fixedAmount, `0.01`, "\x00\x00\x00\x01", `0.01`},
		{fixedAmount, `9999.99`, "\x00\x0f\x42\x3f", `9999.99`},
		{`{'type':'bytes','logicalType':'decimal','precision':1,'scale':1}`, `0.5`, "\x05", `0.5`},
		{`{'type':'fixed','name':'F','size':3,'logicalType':'decimal','precision':6}`, `999999`, "\x0f\x42\x3f", `999999`},
		{bigDecimal, `12.50`, "\x04\x04\xe2\x04", `12.50`},
		{bigDecimal, `-1e3`, "\x02\xff\x05", `-1e3`},
		{bigDecimal, `1e-2147483647`, "\x02\x01" + count(math.MaxInt32), `1e-2147483647`},
		{bigDecimal, `1e2147483647`, "\x02\x01" + count(-math.MaxInt32), `1e2147483647`},
		{stringUUID, `'` + exampleUUID + `'`, "\x48" + exampleUUID, `'` + exampleUUID + `'`},
		{fixedUUID, `'` + strings.ToUpper(exampleUUID) + `'`, exampleBytes, `'` + exampleUUID + `'`},
		{duration, `{'days':2,'milliseconds':256}`, "\x00\x00\x00\x00\x02\x00\x00\x00\x00\x01\x00\x00", `{'months':0,'days':2,'milliseconds':256}`},
		{duration, `{'months':4294967295}`, "\xff\xff\xff\xff\x00\x00\x00\x00\x00\x00\x00\x00", `{'months':4294967295,'days':0,'milliseconds':0}`},
		{date, `'2026-03-01'`, count(20513), `'2026-03-01'`},
		{date, `'2026-03-01T00:00:00.000'`, count(20513), `'2026-03-01'`},
		{date, `'2026-03-01T00:00:00.000Z'`, count(20513), `'2026-03-01'`},
		{date, `'2026-03-01 00:00:00'`, count(20513), `'2026-03-01'`},
		{long("timestamp-millis"), `'2023-11-14 22:13:20+00'`, count(17e11), `'2023-11-14T22:13:20Z'`},
		{long("timestamp-millis"), `'2023-11-14 20:13:20.5-02'`, count(17e11 + 500), `'2023-11-14T22:13:20.5Z'`},
		{long("timestamp-millis"), `'2023-11-14T23:43:20+0130'`, count(17e11), `'2023-11-14T22:13:20Z'`},
		{date, `-1.0`, count(-1), `'1969-12-31'`},
		{date, `-719529`, count(-719529), `-719529`},
		{date, `-719528`, count(-719528), `'0000-01-01'`},
		{date, `2932896`, count(2932896), `'9999-12-31'`},
		{date, `2932897`, count(2932897), `2932897`},
		{timeMillis, `0`, count(0), `'00:00:00'`},
		{timeMillis, `'23:59:59.999'`, count(86399999), `'23:59:59.999'`},
		{long("time-micros"), `'00:00:01'`, count(1e6), `'00:00:01'`},
		{long("timestamp-millis"), `'2023-11-14 23:13:20+01:00'`, count(17e11), `'2023-11-14T22:13:20Z'`},
		{long("timestamp-millis"), `9223372036854775807`, count(math.MaxInt64), `9223372036854775807`},
		{long("timestamp-micros"), `'1969-12-31T23:59:59.999999Z'`, count(-1), `'1969-12-31T23:59:59.999999Z'`},
		{long("timestamp-nanos"), `-9223372036854775808`, count(math.MinInt64), `'1677-09-21T00:12:43.145224192Z'`},
		{long("local-timestamp-millis"), `'1970-01-01T00:00:00.5'`, count(500), `'1970-01-01T00:00:00.5'`},
		{long("local-timestamp-micros"), `500`, count(500), `'1970-01-01T00:00:00.0005'`},
		{long("local-timestamp-nanos"), `'1970-01-01T00:00:01'`, count(1e9), `'1970-01-01T00:00:01'`},

		{`['null',` + amount + `]`, `12.5`, "\x02\x04\x04\xe2", `{'bytes':12.50}`},
		{`['double',` + amount + `]`, `0`, strings.Repeat("\x00", 9), `{'double':0}`},
		{`['string',` + date + `]`, `'2026-03-01'`, "\x00\x142026-03-01", `{'string':'2026-03-01'}`},
		{`['string',` + fixedUUID + `]`, `'` + exampleUUID + `'`, "\x00\x48" + exampleUUID, `{'string':'` + exampleUUID + `'}`},
		{`[` + fixedUUID + `,` + stringUUID + `]`, `'` + exampleUUID + `'`, "\x02\x48" + exampleUUID, `{'string':'` + exampleUUID + `'}`},
		{record("R", `{'name':'a','type':`+amount+`,'default':'d'}`), `{}`, "\x02d", `{'a':1.00}`},

		// An unknown or invalid logical type is ignored.
		{long("date"), `1`, count(1), `1`},
		{`{'type':'bytes','logicalType':'decimal'}`, `'\u0001'`, "\x01", `'\u0001'`},
		{`{'type':'bytes','logicalType':'decimal','precision':1,'scale':2}`, `'\u0001'`, "\x01", `'\u0001'`},
		{`{'type':'fixed','name':'F','size':1,'logicalType':'decimal','precision':3}`, `'\u0001'`, "\x01", `'\u0001'`},
		{`{'type':'fixed','name':'F','size':3,'logicalType':'decimal','precision':7}`, `'\u000123'`, "\x0123", `'\u000123'`},
		{decimal(0), `'\u0001'`, "\x01", `'\u0001'`},
		{`{'type':'bytes','logicalType':'decimal','precision':'2'}`, `'\u0001'`, "\x01", `'\u0001'`},
		{`{'type':'bytes','logicalType':'decimal','precision':2,'scale':-1}`, `'\u0001'`, "\x01", `'\u0001'`},
		{`{'type':'bytes','logicalType':'decimal','precision':2,'scale':0.5}`, `'\u0001'`, "\x01", `'\u0001'`},
		{`{'type':'string','logicalType':'big-decimal'}`, `'1'`, "\x021", `'1'`},
		{`{'type':'bytes','logicalType':'duration'}`, `'1'`, "1", `'1'`},
		{`{'type':'fixed','name':'F','size':1,'logicalType':'uuid'}`, `'1'`, "1", `'1'`},
		{`{'type':'bytes','logicalType':'unknown'}`, `'1'`, "1", `'1'`},
		{`{'type':'string','logicalType':'unknown'}`, `'1'`, "\x021", `'1'`},
		{`{'type':'fixed','name':'F','size':12,'logicalType':'unknown'}`, `'twelve bytes'`, "twelve bytes", `'twelve bytes'`},
	} {
		s := mustParse(t, c.schema)
		if json, err := s.In(schema.Readable).Decode([]byte(c.payload), 200); string(json) != q(c.readable) {
			t.Errorf("%q as %s: got %s, %v; want %s", c.payload, c.schema, json, err, c.readable)
		}
		for _, notation := range notations {
			s := s.In(notation)
			if got := mustEncode(t, s, c.input); string(got) != c.payload {
				t.Errorf("%s as %s: got %q, want %q", c.input, c.schema, got, c.payload)
			}
			json, _ := s.Decode([]byte(c.payload), 200)
			if got, err := s.Encode(json, ""); string(got) != c.payload {
				t.Errorf("%s as %s in notation %d: got %q, %v; want %q", json, c.schema, notation, got, err, c.payload)
			}
		}
	}
}

func TestDefaultNeedNotBeAValueOfItsLogicalType(t *testing.T) {
	for field, want := range map[string]string{
		`'type':` + stringUUID + `,'default':''`:                         "\x00",
		`'type':[` + stringUUID + `,'null'],'default':'none'`:            "\x00\x08none",
		`'type':` + stringUUID + `,'default':'12.5'`:                     "\x0812.5",
		`'type':` + amount + `,'default':''`:                             "\x00",
		`'type':{'type':'int','logicalType':'time-millis'},'default':-1`: "\x01",
	} {
		s := mustParse(t, record("R", `{'name':'a',`+field+`}`))
		for _, notation := range notations {
			if got, err := s.In(notation).Encode([]byte(`{}`), ""); err != nil || string(got) != want {
				t.Errorf("%s in notation %d: got %q, %v; want %q", field, notation, got, err, want)
			}
		}
	}
}

func TestInvalidDecimalTakesNoText(t *testing.T) {
	for field, want := range map[string]string{
		`'type':{'type':'bytes','logicalType':'decimal','precision':64,'scale':127}`:         "scale must be",
		`'type':{'type':'bytes','logicalType':'decimal','scale':2}`:                          "needs a precision",
		`'type':{'type':'bytes','logicalType':'decimal','precision':'9','scale':2}`:          "without quotes",
		`'type':{'type':'bytes','logicalType':'Decimal','precision':9}`:                      "logicalType is not",
		`'type':{'type':'bytes','precision':9,'scale':2}`:                                    "lacks",
		`'type':{'type':'bytes','connect.name':'org.apache.kafka.connect.data.Decimal'}`:     "lacks",
		`'type':{'type':'fixed','name':'F','size':5,'logicalType':'decimal','precision':38}`: "too small",
		`'type':'bytes','logicalType':'decimal','precision':9,'scale':2`:                     "belong inside",
		`'type':['null','bytes'],'logicalType':'decimal','precision':9,'scale':2`:            "belong inside",
	} {
		s := mustParse(t, record("R", `{'name':'a',`+field+`}`))
		for _, notation := range notations {
			for _, value := range []string{`{"a":"12.50"}`, `{"a":12.5}`} {
				if got, err := s.In(notation).Encode([]byte(value), ""); err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("%s as %s in notation %d: got %q, %v; want an error with %q", value, field, notation, got, err, want)
				}
			}
		}
	}
}

func TestUnionPrefersATimestampForMidnight(t *testing.T) {
	for _, c := range []struct {
		other, input string
		branch       byte
	}{
		{long("timestamp-millis"), `'2026-03-01T00:00:00Z'`, 1},
		{long("local-timestamp-millis"), `'2026-03-01T00:00:00'`, 1},
		{long("timestamp-millis"), `'2026-03-01'`, 0},
		{`'null'`, `'2026-03-01T00:00:00Z'`, 0},
	} {
		got, err := mustParse(t, "["+date+","+c.other+"]").In(schema.Numeric).Encode([]byte(q(c.input)), "")
		if err != nil || got[0] != 2*c.branch { // the index is in zigzag encoding
			t.Errorf("%s beside %s: got %q, %v; want branch %d", c.input, c.other, got, err, c.branch)
		}
	}
}

func TestAmbiguousValuesAreRejected(t *testing.T) {
	for _, c := range []struct{ schema, input, want string }{
		{date, `20260301`, `could be "2026-03-01"`},
		{date, `'2026-03-01T00:00:01'`, "whole days"},
		{date, `'2026-03-01T00:00:00+01:00'`, "does not have the form"},
		{long("timestamp-millis"), `'2026-03-01 10:15:00'`, "has no zone"},
		{record("R", `{'name':'a','type':`+amount+`,'default':'0'}`), `{}`, "0.48; give the field"},
	} {
		got, err := mustParse(t, c.schema).In(schema.Numeric).Encode([]byte(q(c.input)), "")
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s as %s: got %q, %v; want an error with %q", c.input, c.schema, got, err, c.want)
		}
	}
}

func TestNotations(t *testing.T) {
	s := mustParse(t, record("R", `{'name':'a','type':`+amount+`}`, `{'name':'d','type':`+date+`}`))
	for notation, want := range map[schema.Notation]string{
		schema.Standard: `{"a":"09","d":1}`, schema.Numeric: `{"a":123.45,"d":1}`, schema.Readable: `{"a":123.45,"d":"1970-01-02"}`,
	} {
		if got, err := s.In(notation).Decode([]byte("\x0409\x02"), 100); string(got) != want {
			t.Errorf("notation %d: got %s, %v; want %s", notation, got, err, want)
		}
	}
}

func TestOnlyTheReadableNotationPrintsUUIDsAndDurations(t *testing.T) {
	for text, payload := range map[string]string{fixedUUID: "0123456789abcdef", duration: "0123456789ab"} {
		for _, notation := range []schema.Notation{schema.Standard, schema.Numeric} {
			if got, err := mustParse(t, text).In(notation).Decode([]byte(payload), 100); string(got) != `"`+payload+`"` {
				t.Errorf("%s in notation %d: got %s, %v", text, notation, got, err)
			}
		}
	}
}

func TestLongDecimalsHaveOnlyTheirUnderlyingForm(t *testing.T) {
	for _, c := range []struct {
		precision int
		value     *big.Int // positive, with the top bit of its first byte clear
		isNumber  bool
	}{
		{1000, new(big.Int).Lsh(big.NewInt(1), 3321), true},  // 1000 digits in 416 bytes
		{1001, new(big.Int).Lsh(big.NewInt(1), 3322), false}, // 1001 digits
		{2000, new(big.Int).SetBytes(bytes.Repeat([]byte("a"), 500)), false},
	} {
		s, payload := mustParse(t, decimal(c.precision)).In(schema.Numeric), c.value.Bytes()
		json, err := s.Decode(payload, 10_000)
		if isNumber := string(json) == c.value.String(); err != nil || isNumber != c.isNumber {
			t.Errorf("%d bits: got %.40s, %v; want a number: %v", c.value.BitLen(), json, err, c.isNumber)
		}
		if got, err := s.Encode(json, ""); !bytes.Equal(got, payload) {
			t.Errorf("%d bits: encoded again as %.20x, %v", c.value.BitLen(), got, err)
		}
	}
}

func TestForbiddenLogicalValues(t *testing.T) {
	for _, c := range []struct{ schema, input, want string }{
		{amount, `'12.50'`, "could be text, or the bytes of the decimal 2112952865.76"},
		{wideAmount, `'12.50'`, "without quotes"},
		{wideAmount, `'12.50\n'`, "could be text"},
		{wideAmount, `'\t12.5\r\n'`, "could be text"},
		{wideAmount, `' 12.50'`, "could be text"},
		{duration, `'P1Y2M3DT40H\n'`, "is not a duration"},
		{fixedAmount, `'12.5'`, "without quotes"},
		{`['null',` + wideAmount + `]`, `'-0.5'`, "without quotes"},
		{record("R", `{'name':'a','type':`+wideAmount+`,'default':'0.00'}`), `{}`, "its default is invalid"},
		{amount, `''`, "is not a decimal"},
		{amount, `'€5'`, "is not a decimal"},
		{decimal(1001), `''`, "is not a decimal"},
		{decimal(1000), `'` + strings.Repeat("a", 500) + `'`, "is not a decimal"},
		{amount, `'\u000fB@'`, "10000.00, which exceeds the precision"},
		{amount, `10000`, "at most 4 digits before the point and 2 after"},
		{amount, `12.505`, "does not fit"},
		{amount, `1e999999999`, "does not fit"},
		{amount, `1e-99999999999`, "does not fit"},
		{amount, `true`, "expected a JSON number"},
		{`{'type':'fixed','name':'F','size':2147483647,'logicalType':'decimal','precision':3}`, `1`, "too much work"},
		{bigDecimal, `'12.50'`, "without quotes"},
		{bigDecimal, `'0.123456789012345678901234'`, "without quotes"},
		{bigDecimal, strings.Repeat("1", maxDecimalDigits+1), "more than 1000 digits"},
		{bigDecimal, `1e-2147483648`, "exponent beyond 32 bits"},
		{bigDecimal, `1e2147483649`, "exponent beyond 32 bits"},
		{bigDecimal, `'\u0000\u0000'`, "is not a decimal"},
		{stringUUID, `'order-7'`, "is not a uuid"},
		{fixedUUID, `'` + exampleUUID[1:] + `x'`, "is not a uuid"},
		{stringUUID, `'00010203_0405-0607-0809-0a0b0c0d0e0f'`, "is not a uuid"},
		{stringUUID, `'00010203-0405_0607-0809-0a0b0c0d0e0f'`, "is not a uuid"},
		{stringUUID, `'00010203-0405-0607_0809-0a0b0c0d0e0f'`, "is not a uuid"},
		{stringUUID, `'00010203-0405-0607-0809_0a0b0c0d0e0f'`, "is not a uuid"},
		{`['string',` + fixedUUID + `]`, `'0123456789abcdef'`, "matches both"},
		{duration, `'P1Y2M3DT4H5M'`, "is not a duration"},
		{duration, `{'days':-1}`, "whole numbers"},
		{duration, `{'days':4294967296}`, "whole numbers"},
		{duration, `{'days':0.5}`, "whole numbers"},
		{duration, `{'days':'1'}`, "whole numbers"},
		{duration, `{'hours':1}`, "whole numbers"},
		{date, `'2026-02-30'`, "write it as '2026-03-01', or as the days since 1970"},
		{date, `1700000000000`, "days since 1970"},
		{timeMillis, `86400000`, "milliseconds since midnight"},
		{timeMillis, `-1`, "since midnight"},
		{long("timestamp-millis"), `'2026-03-01T14:30:00'`, "write it as '2026-03-01T14:30:00Z'"},
		{long("timestamp-millis"), `'2026-03-01T14:30:00.0001Z'`, "whole milliseconds"},
		{long("timestamp-millis"), `'1700000000000'`, "does not have the form"},
		{long("timestamp-nanos"), `'2026-03-01T14:30:00.0000000001Z'`, "whole nanoseconds"},
		{long("timestamp-nanos"), `'2263-01-01T00:00:00Z'`, "whole nanoseconds"},
		{long("local-timestamp-millis"), `'2026-03-01T14:30:00Z'`, "write it as '2026-03-01T14:30:00'"},
	} {
		for _, notation := range notations {
			_, err := mustParse(t, c.schema).In(notation).Encode([]byte(q(c.input)), "")
			wantError(t, err, schema.ErrMismatch, c.want)
		}
	}
}

func TestOnlyTheStandardNotationTakesTextAsADecimalsBytes(t *testing.T) {
	s := mustParse(t, wideAmount)
	for _, input := range []string{`"1"`, `"09"`, `"12,50"`, `"1.5"`, `"1250"`, `"~ 5"`, `"£5"`, `"NaN"`, `"12\n"`, `"N/A\r\n"`, `"12.50¢"`, `"12.50\u0000"`} {
		mustEncode(t, s, input)
		_, err := s.In(schema.Numeric).Encode([]byte(input), "")
		wantError(t, err, schema.ErrMismatch, "could be text")
	}
}

// What other writers have stored stays valid and readable, even if its logical type forbids it.
func TestForbiddenLogicalValuesAreDecoded(t *testing.T) {
	for _, c := range []struct{ schema, payload, want string }{
		{amount, "12.50", `2112952865.76`},
		{amount, "", `""`},
		{amount, strings.Repeat("a", 500), `"` + strings.Repeat("a", 500) + `"`},
		{bigDecimal, "12.50", `"12.50"`},
		{bigDecimal, "\x02a", `"\u0002a"`},                       // no scale
		{bigDecimal, "\x02abc", `"\u0002abc"`},                   // a byte after the scale
		{bigDecimal, "\x02a\xe0\xe0\xe0\xe0b", `"\u0002aààààb"`}, // a scale beyond 32 bits
		{stringUUID, "\x02a", `"a"`},
		{timeMillis, "\x01", `-1`},
	} {
		s := mustParse(t, c.schema).In(schema.Readable)
		if err := s.Validate([]byte(c.payload)); err != nil {
			t.Error(err)
		}
		if got, err := s.Decode([]byte(c.payload), 1000); string(got) != c.want {
			t.Errorf("%q as %s: got %s, %v", c.payload, c.schema, got, err)
		}
	}
}

func TestDecimalsAgreeWithTheLibrary(t *testing.T) {
	text := record("R", `{'name':'a','type':`+wideAmount+`}`)
	s, library := mustParse(t, text).In(schema.Numeric), twmb.MustParse(text)
	rapid.Check(t, func(t *rapid.T) {
		literal := rapid.StringMatching(`-?[1-9][0-9]{0,35}\.[0-9]{2}`).Draw(t, "amount")
		json := fmt.Sprintf(`{"a":%s}`, literal)
		payload, err := s.Encode([]byte(json), "")
		if err != nil {
			t.Fatal(err)
		}
		number, _ := new(big.Rat).SetString(literal)
		if want, err := library.Encode(map[string]any{"a": number}); !bytes.Equal(payload, want) {
			t.Fatalf("got %x; twmb/avro encodes %x, %v", payload, want, err)
		}
		if got, err := s.Decode(payload, 100); string(got) != json {
			t.Fatalf("got %s, %v", got, err)
		}
	})
}

// FuzzLogicalTypes checks that whatever is encoded comes back unchanged through the notations that print natural forms.
func FuzzLogicalTypes(f *testing.F) {
	var schemas []schema.Schema
	for _, text := range []string{amount, fixedAmount, bigDecimal, fixedUUID, duration, date, timeMillis, long("timestamp-nanos"), long("local-timestamp-millis")} {
		schemas = append(schemas, mustParse(f, text))
	}
	for _, json := range []string{`12.5`, `-1e3`, `"\u0004â"`, `"2026-03-01T14:30:00.5+01:00"`, `"14:30:00"`, `{"days":1}`, `"` + exampleUUID + `"`} {
		f.Add(json)
	}
	f.Fuzz(func(t *testing.T, json string) {
		for _, s := range schemas {
			payload, err := s.Encode([]byte(json), "")
			if err != nil {
				continue
			}
			s = s.In(schema.Readable)
			first, _ := s.Decode(payload, math.MaxInt32)
			again, err := s.Encode(first, "")
			if second, _ := s.Decode(again, math.MaxInt32); err != nil || !bytes.Equal(first, second) {
				t.Fatalf("%s as %s reads as %s, and then as %s: %v", json, s.Text(), first, second, err)
			}
		}
	})
}
