package protobuf

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

const fullOrder = `{"orderId":"7","note":"","items":{"a":{"quantity":0},"b":{"quantity":2}},"placed":"2026-01-02T03:04:05Z",` +
	`"total":{"value":"AQ==","precision":8,"scale":2},"card":"<é> x","history":["NEW","PAID",9],` +
	`"extra":{"@type":"type.googleapis.com/shop.Customer","name":"n"}}`

var records = []struct{ example, message, json, payload string }{
	{"proto3", "", `{"orderId":"150","items":{},"history":[]}`, "\x00\x08\x96\x01"},
	{"proto3", "shop.Order", fullOrder, ""},
	{"proto3", "Customer", `{"name":"a"}`, "\x02\x02\x0a\x01a"},
	// The map's entry is the first nested message.
	{"proto3", ".shop.Order.Item", `{"quantity":1}`, "\x04\x00\x02\x08\x01"},
	{"proto2", "", `{"id":1,"body":"b","deltas":["-1"],"line":[{"weight":0.5}],"[shop.v1.extra]":{"flag":true}}`, ""},
	{"editions", "", `{"count":0,"id":1,"detail":{"text":"t"},"sizes":[1,2],"details":{}}`, "\x00\x10\x01\x1b\x0a\x01t\x1c\x20\x01\x20\x02"},
}

func checkRoundTrip(t testing.TB, s *Schema, message, value string) []byte {
	t.Helper()
	payload, err := s.Encode([]byte(value), message)
	if err != nil {
		t.Fatal(err)
	}
	decoded, err := s.Decode(payload, len(value))
	if err != nil || string(decoded) != value {
		t.Fatalf("got %s, %v; want %s", decoded, err, value)
	}
	if _, err := s.Decode(payload, len(value)-1); err == nil {
		t.Fatal("Decode exceeded maxBytes")
	}
	return payload
}

func TestRoundTrip(t *testing.T) {
	for _, record := range records {
		payload := checkRoundTrip(t, mustParse(t, example(t, record.example)), record.message, record.json)
		if record.payload != "" && string(payload) != record.payload {
			t.Errorf("%s: got %q, want %q", record.json, payload, record.payload)
		}
	}
}

func TestOtherEncodings(t *testing.T) {
	s := mustParse(t, proto3+"message M { repeated int32 a_b = 1; }")
	for name, payload := range map[string]string{
		"explicit index": "\x02\x00\x0a\x01\x05",
		"unpacked":       "\x00\x08\x05",
		"unknown fields": "\x00\x08\x05\x10\x01\x1b\x08\x01\x1c",
	} {
		if got, err := s.Decode([]byte(payload), 100); err != nil || string(got) != `{"aB":[5]}` {
			t.Errorf("%s: got %s, %v", name, got, err)
		}
	}
	if got, err := s.Encode([]byte(`{"a_b": ["5"]}`), ""); err != nil || string(got) != "\x00\x0a\x01\x05" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestEncodeErrors(t *testing.T) {
	for _, test := range []struct{ example, message, json, want string }{
		{"proto3", "", `{"unknown":1}`, `unknown field "unknown"`},
		{"proto3", "", `{"orderId":true}`, "orderId"},
		{"proto3", "", `{"card":"a","token":""}`, "oneof"},
		{"proto3", "", `{} {}`, "unexpected token"},
		{"proto3", "", strings.Repeat(`{"parent":`, 10000), "recursion depth"},
		{"proto3", "Missing", `{}`, `no message "Missing"`},
		{"proto3", "confluent.Meta", `{}`, "no message"},
		{"proto2", "", `{}`, "required field Legacy.id is missing"},
	} {
		_, err := mustParse(t, example(t, test.example)).Encode([]byte(test.json), test.message)
		if !errors.Is(err, schema.ErrMismatch) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%.50s: got %v, want %q", test.json, err, test.want)
		}
	}
}

func wrap(number protowire.Number, inner []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), inner)
}

func TestInvalidPayloads(t *testing.T) {
	var parents, anys []byte
	for range schema.MaxDepth {
		parents = wrap(10, parents)
		anys = append(wrap(1, []byte("x/google.protobuf.Any")), wrap(2, anys)...)
	}
	for _, test := range []struct{ example, payload, want string }{
		{"proto3", "", "message indexes"},
		{"proto3", "\x01", "message indexes"},
		{"proto3", "\xfe\xff\xff\xff\x0f\x00", "indexes are truncated"},
		{"proto3", "\x02\x04", "index 2 at level 1"},
		{"proto3", "\x02\x01", "index -1"},
		{"proto3", "\x00\x00", "invalid tag"},
		{"proto3", "\x00\x08\x80", "field 1 of message Order is truncated"},
		{"proto3", "\x00\x12\xff\xff\xff\xff\x0f", "field 2 of message Order is truncated"},
		{"proto3", "\x00\x0a\x00", "Order.order_id is int64, but has wire type 2"},
		{"proto3", "\x00\x12\x01\xff", "Order.note is not valid UTF-8"},
		{"proto3", "\x00\x42\x01\x80", "packed field Order.history"},
		{"proto3", "\x00\x7c", "malformed"},
		{"proto3", "\x00\x7b", "unknown group"},
		{"proto3", "\x00" + strings.Repeat("\x7b", 100000), "nested more than 100"},
		{"proto3", "\x00" + string(parents), "nested more than 100"},
		{"proto3", "\x00" + string(wrap(9, anys)), "nested more than 100"},
		{"proto2", "\x00", "required field Legacy.id"},
		{"proto2", "\x00\x08\x01\xa0\x06\x01", "extra is group Extra, but has wire type 0"},
	} {
		s := mustParse(t, example(t, test.example))
		_, decodeErr := s.Decode([]byte(test.payload), 1<<20)
		for _, err := range []error{decodeErr, s.Validate([]byte(test.payload))} {
			if !errors.Is(err, schema.ErrMismatch) || !strings.Contains(err.Error(), test.want) {
				t.Errorf("%.30q: got %v, want %q", test.payload, err, test.want)
			}
		}
	}
}

func TestDeepestRecord(t *testing.T) {
	s := mustParse(t, proto3+"message M { repeated M m = 1; }")
	checkRoundTrip(t, s, "", strings.Repeat(`{"m":[`, schema.MaxDepth)+strings.Repeat("]}", schema.MaxDepth))
}

func TestExpensiveRecordsFailBeforeDecoding(t *testing.T) {
	long := strings.Repeat("n", 400)
	messages := append([]byte{0}, bytes.Repeat(wrap(1, nil), maxValues)...)
	for _, test := range []struct {
		name, body, want string
		payload          []byte
	}{
		{"empty messages", "repeated N n = 1; message N {}", "more than 250000 values", messages},
		{"default values", "repeated M m = 1; int32 " + long + " = 2;", "longer than 1000 bytes", messages},
		{"absent fields", "repeated N n = 1; message N {" + numbered(1000, "N f%d = %[1]d;") + "}", "too many large messages", messages},
		{"enum names", "repeated E e = 1; enum E {" + long + " = 0; }", "longer than 1000 bytes", append([]byte{0}, wrap(1, make([]byte, 100000))...)},
	} {
		s := mustParse(t, proto3+"message M {"+test.body+"}")
		allocations := testing.AllocsPerRun(1, func() {
			if err := s.Validate(test.payload); err != nil {
				t.Errorf("%s: %v", test.name, err)
			}
			if _, err := s.Decode(test.payload, 1000); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("%s: got %v, want %q", test.name, err, test.want)
			}
		})
		if allocations > 100 {
			t.Errorf("%s: %v allocations", test.name, allocations)
		}
	}
	s := mustParse(t, proto3+"message M { repeated M m = 1; }")
	if _, err := s.Encode([]byte(`{"m":[`+strings.Repeat("{},", maxValues)+"{}]}"), ""); !errors.Is(err, errTooManyValues) {
		t.Errorf("got %v", err)
	}
}

// FuzzPayload checks that the library reads whatever Validate accepts, and that Encode accepts
// whatever Decode returns. It also uses the input as JSON.
func FuzzPayload(f *testing.F) {
	var schemas []*Schema
	for _, record := range records {
		s := mustParse(f, example(f, record.example))
		f.Add(uint8(len(schemas)), checkRoundTrip(f, s, record.message, record.json))
		f.Add(uint8(len(schemas)), []byte(record.json))
		schemas = append(schemas, s)
	}
	f.Fuzz(func(t *testing.T, choice uint8, payload []byte) {
		s := schemas[int(choice)%len(schemas)]
		if encoded, err := s.Encode(payload, ""); err == nil {
			payload = encoded
		}
		decoded, decodeErr := s.Decode(payload, 1<<20)
		if s.Validate(payload) != nil {
			if decodeErr == nil {
				t.Fatal("Decode accepted an invalid payload")
			}
			return
		}
		message, body, _ := s.decodeIndexes(payload)
		if err := (proto.UnmarshalOptions{Resolver: s.types}).Unmarshal(body, dynamicpb.NewMessage(message)); err != nil {
			t.Fatalf("Validate accepted what the library rejects: %v", err)
		}
		if decodeErr != nil {
			return
		}
		if _, err := s.Encode(decoded, string(message.FullName())); err != nil {
			t.Fatalf("Encode rejected %s: %v", decoded, err)
		}
	})
}

func TestBothNumberings(t *testing.T) {
	s := mustParse(t, proto3+`message Order {
		map<string, string> tags = 1;
		message Paid { string card = 1; message Fee { int32 cents = 1; } }
		message Refunded { string reason = 1; bool partly = 2; }
		message Lost { int32 days = 1; }
	}`)
	for _, test := range []struct{ name, payload, want string }{
		{"index of the entry", "\x04\x00\x00\x0a\x01a", `{"card":"a"}`},
		{"below the entry", "\x06\x00\x00\x00\x08\x05", `{"cents":5}`},
		{"both types fit", "\x04\x00\x02\x0a\x01a", `{"card":"a"}`},
		{"field unknown to both", "\x04\x00\x02\x0a\x01a\x18\x01", `{"card":"a"}`},
		{"field unknown to one", "\x04\x00\x02\x0a\x01a\x10\x01", `{"reason":"a","partly":true}`},
		{"other wire type", "\x04\x00\x04\x08\x05", `{"days":5}`},
		{"last counted index", "\x04\x00\x06\x08\x05", `{"days":5}`},
		{"neither type fits", "\x04\x00\x02\x08\x05", ""},
	} {
		if got, err := s.Decode([]byte(test.payload), 100); string(got) != test.want {
			t.Errorf("%s: got %s, %v; want %s", test.name, got, err, test.want)
		}
		if err := s.Validate([]byte(test.payload)); (err == nil) != (test.want != "") {
			t.Errorf("%s: Validate returned %v", test.name, err)
		}
	}
}

func TestEncodeChecksTheNamedType(t *testing.T) {
	s := mustParse(t, proto2+`message M { map<bool, bool> m = 1; message A { required bool a = 1; } message B {} }`)
	if _, err := s.Encode([]byte(`{}`), "M.A"); !errors.Is(err, schema.ErrMismatch) {
		t.Errorf("got %v for a message without its required field", err)
	}
}
