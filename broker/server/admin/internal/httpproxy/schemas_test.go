package httpproxy_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/registry/registrywire"
)

func withSchema(text, body string) string {
	quoted, _ := json.Marshal(text)
	return fmt.Sprintf(`{"value_schema":%s,%s`, quoted, body[1:])
}

func TestSchemaFormats(t *testing.T) {
	c := newCluster(t, 1, nil)
	const good, bad = `{"name":"Ada"}`, `{"name":1}`
	for i, s := range []struct{ format, text, incompatible, stored string }{
		{"avro", `{"type":"record","name":"U","fields":[{"name":"name","type":"string"}]}`, `"int"`, `"AAAAAAEGQWRh"`},
		{"protobuf", `syntax = "proto3"; message U { string name = 1; }`, `syntax = "proto3"; message U { int32 name = 1; }`, `"AAAAAAIACgNBZGE="`},
		{"jsonschema", `{"properties":{"name":{"type":"string"}}}`, `{"type":"integer"}`, `"AAAAAAN7Im5hbWUiOiJBZGEifQ=="`},
	} {
		id, topic, in := i+1, "/topics/"+s.format, c.in(s.format)
		in.produce(topic, withSchema(s.text, records(good, bad, "null")), "0@0 42203 0@1")
		in.expect("POST "+topic, withSchema(s.text, records(good)), fmt.Sprintf(`200 {"key_schema_id":null,"value_schema_id":%d,`, id))
		check(t, c.client.ProduceSync(t.Context(), &kgo.Record{Topic: s.format, Value: []byte{0, 0, 0, 0, 99}}).FirstErr())
		in.produce(topic, fmt.Sprintf(`{"key_schema_id":%d,"value_schema_id":%[1]d,"records":[{"key":%s,"value":%[2]s}]}`, id, good), "0@4")

		read := topic + "/partitions/0/records?offset="
		c.expectValues(read+"0&max_bytes=1", s.stored)
		in.expectValues(read+"0", good+" null "+good+` {"undecoded_base64":"AAAAAGM="} `+good)
		in.expect("GET "+read+"3", "", `"},"value_error":"id 99`)
		in.expect("GET "+read+"4", "", `"key":`+good)
		c.expect("POST /consumers/"+s.format, `{"name":"i","auto.offset.reset":"earliest","format":"`+s.format+`"}`, "200")
		instance := in.at("/consumers/" + s.format + "/instances/i")
		instance.expect("POST /subscription", `{"topics":["`+s.format+`"]}`, "204")
		instance.expectValues("/records?max_bytes=1&timeout=30000", good)

		in.fails("POST "+topic, withSchema("{", records(good)), 42205)
		in.fails("POST "+topic, withSchema(s.incompatible, records(good)), 42205)
		in.fails("POST "+topic, `{"value_schema_id":99,"records":[{}]}`, 42205)
	}
	c.in("avro").fails("POST /topics/avro", `{"value_schema_id":2,"records":[{}]}`, 42205)
	c.in("avro").expect("POST /topics/avro", `{"key_schema":"\"int\"","records":[{"key":1}]}`, `200 {"key_schema_id":4,"value_schema_id":null,`)
}

func TestDecimalsKeepAvrosEncoding(t *testing.T) {
	in := newCluster(t, 1, nil).in("avro")
	const decimal = `{"type":"bytes","logicalType":"decimal","precision":18,"scale":2}`
	in.produce("/topics/a", withSchema(decimal, records(`"09"`, `"12.50"`, `12.5`, `"1"`, `12.505`)), "0@0 42203 0@1 0@2 42203")
	in.expectValues("/topics/a/partitions/0/records?offset=0", `"09" "\u0004â" "1"`)
	in.produce("/topics/b", withSchema(`"long"`, records("7.0", "7.5")), "0@0 42203")
	in.expectValues("/topics/b/partitions/0/records?offset=0", "7")
}

func TestBodyAndSchemaMayHaveAByteOrderMark(t *testing.T) {
	in := newCluster(t, 1, nil).in("avro")
	in.produce("/topics/a", "\ufeff"+withSchema("\ufeff\"int\"\r\n", records("1")), "0@0")
	in.fails("POST /topics/a", withSchema(`"string"`, records("\"\xf6\"")), 400)
}

func TestResetOfTheRegistryDropsCachedSchemas(t *testing.T) {
	c := newCluster(t, 1, nil)
	in := c.in("avro")
	in.produce("/topics/a", withSchema(`"int"`, records("1")), "0@0")
	_, err := registrywire.ResetRequest("__pawl_schemas").RequestWith(t.Context(), c.client)
	check(t, err)
	in.expect("POST /topics/b", withSchema(`"string"`, records(`"s"`)), `200 {"key_schema_id":null,"value_schema_id":1,`)
	in.expectValues("/topics/b/partitions/0/records?offset=0", `"s"`)
}

func TestSchemasNeedPermissions(t *testing.T) {
	c := newSecureCluster(t, 1)
	c.createTopic("t", 1)
	c.as("admin").in("avro").produce("/topics/secret", withSchema(`"string"`, records(`"s"`)), "0@0")
	c.allow("alice", kadm.NewACLs().Topics("t"), kadm.OpWrite)
	alice := c.as("alice").in("avro")
	alice.fails("POST /topics/t", `{"value_schema_id":1,"records":[{"value":"s"}]}`, 40301)
	alice.produce("/topics/t", withSchema(`"int"`, records("1")), "0@0")
}
