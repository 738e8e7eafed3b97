package recordjson

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func roundTrip(t *testing.T, want *kgo.Record) {
	t.Helper()
	line, err := json.Marshal(From(want))
	if err != nil {
		t.Fatal(err)
	}
	got, err := Parse(line)
	if err != nil || !HasTag(line) || !reflect.DeepEqual(got, want) {
		t.Fatalf("%s gives %+v, %v; want %+v", line, got, err, want)
	}
}

func FuzzRoundTrip(f *testing.F) {
	f.Add([]byte{}, "\xff", int64(-1))
	f.Add([]byte("a\r\n\u2028\ufffd"), "", int64(1700000000123))
	f.Add([]byte{0xff, 0}, "k", int64(0))
	f.Fuzz(func(t *testing.T, field []byte, headerKey string, millis int64) {
		field, at := append([]byte{}, field...), time.UnixMilli(millis%MaxTimestamp)
		roundTrip(t, &kgo.Record{Key: field, Timestamp: at, Headers: []kgo.RecordHeader{{Key: headerKey}, {Key: headerKey, Value: field}}})
		roundTrip(t, &kgo.Record{Value: field, Timestamp: at})
	})
}

func FuzzParse(f *testing.F) {
	f.Add(`{"pawl_record":1,"timestamp":5,"key":null,"value_base64":"/w==","headers":[{"key":"a","value":""}]}`)
	f.Fuzz(func(t *testing.T, line string) {
		if r, err := Parse([]byte(line)); err == nil && !r.Timestamp.IsZero() {
			roundTrip(t, r)
		}
	})
}

func TestParseRejects(t *testing.T) {
	for _, line := range []string{
		``, `null`, `[]`, `{"value":"a"`, `{"value":"a"} x`, `{"valu":"a"}`, `{"value":7}`, `{"value_base64":"!"}`,
		`{"value":"a","value_base64":"YQ=="}`, `{"pawl_record":2}`, `{"timestamp":1700000000000000}`,
		`{"headers":[{"key":"h","value":"a","value_base64":"YQ=="}]}`, "{\"value\":\"\xff\"}",
		`{"value_decoded":{"id":7}}`, `{"value":"a","key_decoded":"k"}`,
	} {
		if r, err := Parse([]byte(line)); err == nil {
			t.Errorf("%q gives %+v", line, r)
		}
	}
}

func FuzzTagged(f *testing.F) {
	f.Add(`{"key":null, "pawl_record":1}`)
	f.Add(`{"a":{"pawl_record":1}}`)
	f.Fuzz(func(t *testing.T, line string) {
		var fields map[string]json.RawMessage
		tagged := HasTag([]byte(line))
		if json.Unmarshal([]byte(line), &fields) == nil && !strings.Contains(line, `\u`) && tagged != (fields["pawl_record"] != nil) {
			t.Errorf("%s: got %v", line, tagged)
		}
	})
}

func BenchmarkParse(b *testing.B) {
	line := []byte(`{"pawl_record":1,"topic":"orders","partition":0,"offset":7,"timestamp":1700000000000,"key":"7","value":"{\"id\":7,\"status\":\"paid\"}"}`)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Parse(line); err != nil {
			b.Fatal(err)
		}
	}
}
