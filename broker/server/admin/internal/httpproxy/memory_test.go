package httpproxy_test

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestRecordBeyondTheMemoryLimit(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.createTopic("checked", 1, "confluent.value.schema.validation=true")
	c.createTopic("unchecked", 1)
	const text = `{"items":{"properties":{"a":{"type":"integer"}}}}`
	value := "[" + strings.Repeat(`{"a":1},`, 300_000) + "{}]"
	in := c.in("jsonschema")
	in.expect("POST /topics/checked", withSchema(text, records(value, "[]")),
		`42203,"error":"value: schema id 1: it needs more than 128 MiB of memory, the limit for one record or schema"},{"partition":0,"offset":0,`)

	client := c.newClient(kgo.ProducerBatchMaxBytes(4<<20), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	data := []byte("\x00\x00\x00\x00\x01" + value)
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "checked", Value: data}).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
		t.Errorf("got %v", err)
	}
	check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "unchecked", Value: data}).FirstErr())
	in.expectValues("/topics/unchecked/partitions/0/records?offset=0", value)
}

func TestStoredRecordsAreNotWithheld(t *testing.T) {
	c := newCluster(t, 1, nil)
	for i, s := range []struct{ format, text, payload, want string }{
		{"jsonschema", `{"format":"date-time"}`, `"2026-01-02T03:04:05"`, `"2026-01-02T03:04:05"`},
		{"jsonschema", `{"pattern":"^(?!tmp)[a-z]+$"}`, `"abc"`, `"abc"`},
		{"jsonschema", `{}`, `{`, ""},
		{"avro", `"int"`, "\x80", ""},
		{"protobuf", `syntax = "proto3"; message M { int32 a = 1; }`, "\x08\x01", ""},
		{"protobuf", `syntax = "proto3"; message M { repeated M m = 1; }`, "\x00" + strings.Repeat("\x0a\x02\x0a\x00", 124_000), ""}, // beyond the memory limit
	} {
		topic, in := string(rune('a'+i)), c.in(s.format)
		in.produce("/topics/"+topic, withSchema(s.text, records("null")), "0@0")
		data := append([]byte{0, 0, 0, 0, byte(i + 1)}, s.payload...)
		check(t, c.client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: data}).FirstErr())
		if s.want == "" {
			s.want = `{"undecoded_base64":"` + base64.StdEncoding.EncodeToString(data) + `"}`
		}
		in.expectValues("/topics/"+topic+"/partitions/0/records?offset=0", "null "+s.want)
	}
}
